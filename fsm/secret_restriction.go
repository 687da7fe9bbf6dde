package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/pipeline"
)

// Restriction limits a secret or an environment to some builds. Unless it is empty, it admits only builds whose commit
// git has confirmed; see Verification.
type Restriction struct {
	// Refs holds globs of full ref names, such as "refs/tags/v*", or ProtectedRefs. Empty means any ref.
	Refs   []string `json:"refs,omitempty"`
	Events []Event  `json:"events,omitempty"` // empty means any event
	// Images limits a secret to the plugins with these images, as ParseImages returns them. It applies to steps, not to
	// builds, so it needs no verification.
	Images []string `json:"images,omitempty" since:"9"`
}

// ProtectedRefs is the entry of Restriction.Refs that stands for the protected refs of the build's repository.
const ProtectedRefs = "protected"

const (
	maxRefPatterns   = 50
	maxRefPatternLen = 255
	branchPrefix     = "refs/heads/"
	tagPrefix        = "refs/tags/"
	// mergeQueuePrefix starts the branches of GitHub's merge queue. Their commits can contain code from forks.
	mergeQueuePrefix = branchPrefix + "gh-readonly-queue/"
)

// Restricts reports whether r excludes any build. r may be nil.
func (r *Restriction) Restricts() bool { return r != nil && len(r.Refs)+len(r.Events) > 0 }

// String returns a description such as "refs/heads/main, refs/tags/v* on push, tag". r may be nil.
func (r *Restriction) String() string {
	switch {
	case r.LimitsImages() && r.Restricts():
		return (&Restriction{Refs: r.Refs, Events: r.Events}).String() + " and " + describeImages(r.Images)
	case r.LimitsImages():
		return describeImages(r.Images)
	case !r.Restricts():
		return "unrestricted"
	case len(r.Events) == 0:
		return strings.Join(r.Refs, ", ")
	case len(r.Refs) == 0:
		return "any ref on " + joinEvents(r.Events)
	}
	return strings.Join(r.Refs, ", ") + " on " + joinEvents(r.Events)
}

func joinEvents(events []Event) string {
	names := make([]string, len(events))
	for i, e := range events {
		names[i] = string(e)
	}
	return strings.Join(names, ", ")
}

var allEvents = []Event{
	EventPush, EventTag, EventPullRequest, EventManual, EventSchedule,
	activity.Release, activity.IssueComment, activity.Issues, activity.WorkflowRun,
}

// ParseRestriction validates a user's restriction, and returns it with the patterns of ParseRefPatterns.
func ParseRestriction(refs []string, events []Event) (*Restriction, error) {
	patterns, err := ParseRefPatterns(refs)
	if err != nil {
		return nil, fmt.Errorf("refs: %w", err)
	}
	r := &Restriction{Refs: patterns}
	for _, e := range events {
		if !slices.Contains(allEvents, e) {
			return nil, fmt.Errorf("events: unknown event %.40q; valid events: %s", e, joinEvents(allEvents))
		}
		if !slices.Contains(r.Events, e) {
			r.Events = append(r.Events, e)
		}
	}
	for _, pattern := range r.Refs {
		if err := r.checkReachable(pattern); err != nil {
			return nil, fmt.Errorf("refs: %w", err)
		}
	}
	return r, nil
}

// checkReachable returns an error if none of r's events can occur for the refs that a pattern matches.
func (r *Restriction) checkReachable(pattern string) error {
	allows := func(events ...Event) bool {
		return len(r.Events) == 0 || slices.ContainsFunc(events, func(e Event) bool { return slices.Contains(r.Events, e) })
	}
	if name, ok := strings.CutPrefix(pattern, tagPrefix); ok && !allows(EventTag, EventManual, activity.Release) {
		return fmt.Errorf("%s matches tags, but the events do not include tag; add it, or write %s for branches",
			pattern, branchPrefix+name)
	}
	name, ok := strings.CutPrefix(pattern, branchPrefix)
	onBranch := allows(EventPush, EventManual, EventSchedule, activity.IssueComment, activity.Issues, activity.WorkflowRun)
	if ok && !strings.HasPrefix(pattern, mergeQueuePrefix) && !onBranch {
		return fmt.Errorf("%s matches branches, but the events do not include push; add it, "+
			"or write %s for tags or refs/pull/** for pull requests", pattern, tagPrefix+name)
	}
	return nil
}

// versionPattern matches the short patterns that stand for tags.
var versionPattern = lazyregexp.New(`^(v[0-9*?]|[0-9])`)

// ParseRefPatterns returns patterns as globs of full ref names. A short pattern stands either for branches or for
// tags, because a forge protects them separately: for tags if it starts like a version, as "v*" and "1.*" do, and
// otherwise for branches.
func ParseRefPatterns(patterns []string) ([]string, error) {
	if len(patterns) > maxRefPatterns {
		return nil, fmt.Errorf("got %d patterns; the limit is %d", len(patterns), maxRefPatterns)
	}
	var full []string
	for _, p := range patterns {
		p = strings.TrimSpace(p)
		if err := checkRefPattern(p); err != nil {
			return nil, fmt.Errorf("invalid pattern %.80q: %w", p, err)
		}
		switch {
		case p == ProtectedRefs || strings.HasPrefix(p, "refs/"):
		case versionPattern.MatchString(p):
			p = tagPrefix + p
		default:
			p = branchPrefix + p
		}
		if !slices.Contains(full, p) {
			full = append(full, p)
		}
	}
	return full, nil
}

func checkRefPattern(p string) error {
	switch {
	case p == "" || len(p) > maxRefPatternLen || slices.Contains(strings.Split(p, "/"), ""):
		return errors.New("use a branch or tag such as main, release/* or v*")
	case p[0] == '!':
		return errors.New("exclusions are not supported; list the refs to allow")
	case strings.ContainsAny(p, " ~^:[]{}\\,") || !printable(p):
		return errors.New("use a branch or tag name with the wildcards *, ** and ?, and list each pattern separately")
	case strings.HasPrefix(p, "refs/") && strings.Count(p, "/") < 2 && p != "refs/**":
		return errors.New("a full name has the form refs/heads/main or refs/tags/v*")
	}
	return nil
}

func printable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

// matchRef reports whether one of the globs matches a full ref name. Only a pattern that names the merge queue matches
// its branches.
func matchRef(patterns []string, ref string) bool {
	queue := strings.HasPrefix(ref, mergeQueuePrefix)
	return slices.ContainsFunc(patterns, func(p string) bool {
		return (!queue || strings.HasPrefix(p, mergeQueuePrefix)) && pipeline.MatchGlob(p, ref)
	})
}
