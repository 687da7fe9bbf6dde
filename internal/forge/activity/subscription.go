package activity

import (
	"slices"
	"strings"
)

// Subscription selects the activities that a file asks for. An empty list matches everything. An entry of Subjects or
// Branches is a name, or a prefix and "*".
type Subscription struct {
	Event    string   `json:"event"`
	Actions  []string `json:"actions,omitempty"`
	Subjects []string `json:"subjects,omitempty"`
	// Branches applies to the base branch of a pull request, and to Run.Branch.
	Branches []string `json:"branches,omitempty"`
}

// Subscriptions holds the subscriptions of a commit's files.
type Subscriptions []Subscription

// maxSize limits the subjects and branches of Subscriptions, in bytes. Every node keeps them in memory.
const maxSize = 2 << 10

// With returns all and more, without duplicates. If that is too large, it keeps only the events and their actions,
// and the idle workflows.
func (all Subscriptions) With(more ...Subscription) Subscriptions {
	all = slices.Clip(all)
	for _, s := range more {
		if !slices.ContainsFunc(all, s.equal) {
			all = append(all, s)
		}
	}
	size := 0
	for _, s := range all.WithoutIdleWorkflows() {
		size += len(s.Event) + len(strings.Join(slices.Concat(s.Subjects, s.Branches), " "))
	}
	if size <= maxSize {
		return all
	}
	wide := all.Of(push)
	for _, kind := range Kinds {
		unused := func(action string) bool { return !all.Match(kind.Event, action, nil, "") }
		if actions := slices.DeleteFunc(slices.Clone(kind.Actions), unused); len(actions) > 0 {
			wide = append(wide, Subscription{Event: kind.Event, Actions: actions})
		}
	}
	return wide
}

func (s Subscription) equal(other Subscription) bool {
	return s.Event == other.Event && slices.Equal(s.Actions, other.Actions) &&
		slices.Equal(s.Subjects, other.Subjects) && slices.Equal(s.Branches, other.Branches)
}

// Of returns the subscriptions to one event.
func (all Subscriptions) Of(event string) (found Subscriptions) {
	for _, s := range all {
		if s.Event == event {
			found = append(found, s)
		}
	}
	return found
}

// push is the event of an IdleWorkflow. It is not an activity.
const push = "push"

// IdleWorkflow returns the subscription of a workflow file that asks for pushes to the build's branch, but not for the
// changes of this one.
func IdleWorkflow(file string) Subscription {
	return Subscription{Event: push, Subjects: []string{file}}
}

// IdleWorkflows returns the file of each IdleWorkflow.
func (all Subscriptions) IdleWorkflows() (files []string) {
	for _, s := range all.Of(push) {
		files = append(files, s.Subjects...)
	}
	return files
}

// WithoutIdleWorkflows returns the subscriptions to activities.
func (all Subscriptions) WithoutIdleWorkflows() (found Subscriptions) {
	for _, s := range all {
		if s.Event != push {
			found = append(found, s)
		}
	}
	return found
}

// Match reports whether a file may ask for an activity. subjects and branch are empty if they are unknown.
func (all Subscriptions) Match(event, action string, subjects []string, branch string) bool {
	return slices.ContainsFunc(all, func(s Subscription) bool {
		listed := func(subject string) bool { return matches(s.Subjects, subject) }
		return s.Event == event && matches(s.Actions, action) && (branch == "" || matches(s.Branches, branch)) &&
			(len(subjects) == 0 || slices.ContainsFunc(subjects, listed))
	})
}

func matches(entries []string, name string) bool {
	return len(entries) == 0 || slices.ContainsFunc(entries, func(entry string) bool {
		prefix, open := strings.CutSuffix(entry, "*")
		return name == entry || open && strings.HasPrefix(name, prefix)
	})
}

// Prefixes converts the patterns of a workflow or a pipeline file to the entries of a Subscription. The entries match
// every name that the patterns do, in either syntax.
func Prefixes(patterns []string) (entries []string) {
	for _, pattern := range patterns {
		switch end := strings.IndexAny(pattern, `*?+[\$`); {
		case strings.HasPrefix(pattern, "!"):
			return nil
		case end < 0:
			entries = append(entries, pattern)
		default:
			if pattern[end] == '?' { // in a workflow, it makes the previous character optional
				end = max(end-1, 0)
			}
			prefix := strings.ToValidUTF8(pattern[:end], "")
			entries = append(entries, strings.TrimSuffix(prefix, "/")+"*") // "a/**" can match "a"
		}
	}
	return entries
}
