package condition

import (
	"errors"
	"reflect"
	"slices"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// Event is the event that starts a build.
type Event int

// The events.
const (
	Push Event = iota
	Tag
	PullRequest
	Manual
	Schedule
	events
)

// String returns narwhal's name of the event.
func (e Event) String() string {
	return [events]string{"push", "tag", "pull_request", "manual", "schedule"}[e]
}

// Resolve returns t without the references that are empty in builds of the event.
func (e Event) Resolve(t draft.Text) draft.Text {
	return t.Map(draft.Lit, func(ref string) draft.Text {
		switch ref {
		case "NARWHAL_BRANCH":
			if e == Tag || e == PullRequest {
				return ""
			}
		case "NARWHAL_TAG":
			if e != Tag {
				return ""
			}
		case "NARWHAL_SOURCE_BRANCH":
			if e != PullRequest {
				return e.Resolve(draft.Ref("NARWHAL_BRANCH"))
			}
		case "NARWHAL_BASE", "NARWHAL_PULL_REQUEST":
			if e != PullRequest {
				return ""
			}
		}
		return draft.Ref(ref)
	})
}

// Set is a set of builds. The zero Set is empty.
type Set [events]Formula

// Where returns the builds for which the formula of their event is true.
func Where(formula func(Event) Formula) Set {
	var s Set
	for e := range events {
		s[e] = formula(e)
	}
	return s
}

// All returns the set of all builds.
func All() Set { return Where(func(Event) Formula { return Const(true) }) }

// On returns the builds of some events.
func On(some ...Event) Set {
	return Where(func(e Event) Formula { return Const(slices.Contains(some, e)) })
}

// And returns the intersection of two sets.
func (s Set) And(other Set) Set { return Where(func(e Event) Formula { return s[e].And(other[e]) }) }

// Or returns the union of two sets.
func (s Set) Or(other Set) Set { return Where(func(e Event) Formula { return s[e].Or(other[e]) }) }

// Not returns the builds that are not in s. Path filters match every build other than a push or a pull request.
func (s Set) Not() Set {
	unchanged := func(a atom) bool { return a.subject == changedPaths && a.negated }
	return Where(func(e Event) Formula {
		return slices.DeleteFunc(s[e].Not(), func(t term) bool {
			return e != Push && e != PullRequest && slices.ContainsFunc(t, unchanged)
		})
	})
}

// IsEmpty reports whether s is known to be empty.
func (s Set) IsEmpty() bool {
	return !slices.ContainsFunc(s[:], func(f Formula) bool { return len(f) > 0 })
}

// Within reports whether every build of s is known to be in other.
func (s Set) Within(other Set) bool { return s.And(other.Not()).IsEmpty() }

// Conditions returns the entries of a "when" that matches the builds of s. Each is a copy of base with filters.
func (s Set) Conditions(base draft.Condition) ([]draft.Condition, error) {
	var all []draft.Condition
	var names [][]string
	for e := range events {
		for _, t := range s[e] {
			c, err := t.condition(base)
			if err != nil {
				return nil, err
			}
			i := slices.IndexFunc(all, func(old draft.Condition) bool { return reflect.DeepEqual(old, c) })
			if i < 0 {
				i, all, names = len(all), append(all, c), append(names, nil)
			}
			names[i] = append(names[i], e.String())
		}
	}
	for i := range all {
		if all[i].Events = slices.Compact(names[i]); len(all[i].Events) == int(events) {
			all[i].Events = nil
		}
	}
	return all, nil
}

func (t term) condition(c draft.Condition) (draft.Condition, error) {
	var done []string
	for _, a := range t {
		if slices.Contains(done, a.subject) {
			continue
		}
		done = append(done, a.subject)
		globs, err := t.globs(a.subject)
		if err != nil {
			return c, err
		}
		switch a.subject {
		case "NARWHAL_BRANCH", "NARWHAL_BASE":
			c.Branches = globs
		case "NARWHAL_TAG":
			c.Tags = globs
		case changedPaths:
			c.Paths = globs
		default:
			c.Env = append(c.Env, draft.Match{Name: a.subject, Globs: globs})
		}
	}
	return c, nil
}

// globs returns the one list of globs that is equivalent to the atoms of a subject.
func (t term) globs(subject string) ([]draft.Text, error) {
	var included, excluded []draft.Text
	for _, a := range t {
		switch {
		case a.subject != subject:
		case subject == tooComplex:
			return nil, errors.New("the condition has too many alternatives")
		case subject == changedPaths && a.negated:
			return nil, errors.New("narwhal has no condition for paths that did not change")
		case a.negated:
			for _, g := range a.globs {
				excluded = append(excluded, "!"+g)
			}
		case included != nil:
			return nil, errors.New("narwhal cannot require two different patterns to match the same value")
		default:
			included = a.globs
		}
	}
	return slices.Concat(included, excluded), nil
}

// DefaultBranch returns the builds of the repository's default branch, without pull requests.
func DefaultBranch() Set {
	isDefault := Formula{{{subject: "NARWHAL_BRANCH", globs: []draft.Text{draft.Ref("NARWHAL_DEFAULT_BRANCH")}}}}
	return On(Push, Manual, Schedule).And(Where(func(Event) Formula { return isDefault }))
}
