package preview

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/filter"
	"github.com/codepr/narwhal/pipeline"
)

// AnyText stands for a text that a user chooses, such as an input or the name of a branch.
const AnyText = "narwhal-example"

const (
	branchPrefix = "refs/heads/"
	tagPrefix    = "refs/tags/"
	anyName      = "**"
)

// Example is an event that starts a file.
type Example struct {
	Name   string            `json:"name"` // such as "tag v*"
	Commit fsm.Commit        `json:"commit"`
	Inputs map[string]string `json:"inputs,omitempty"`
	// Refs is the pattern of a restriction for the refs that the example stands for. It is empty for the branches that
	// no file names.
	Refs string `json:"refs,omitempty"`
}

// examples collects the examples of one file.
type examples struct {
	head fsm.Commit // a push of the default branch
	all  []Example
}

// add adds an example, and returns it for changes until the next call.
func (e *examples) add(name string, event fsm.Event, ref, refs string) *Example {
	c := e.head
	c.Event, c.Ref = event, ref

	e.all = append(e.all, Example{Name: name, Commit: c, Refs: refs})
	return &e.all[len(e.all)-1]
}

func (e *examples) onDefaultBranch(name string, event fsm.Event) *Example {
	return e.add(name, event, e.head.Ref, e.head.Ref)
}

// pushes adds a push of the default branch, and of one that the file does not name.
func (e *examples) pushes() {
	e.onDefaultBranch("push "+e.head.Branch(), fsm.EventPush)
	e.add("push of other branches", fsm.EventPush, branchPrefix+AnyText, "")
}

// repetition matches the parts of a workflow's pattern that a restriction can express only as "*".
var repetition = lazyregexp.New(`(?:\[[^\]]+\][+?]?|.\?|\+)+\*?`)

// refs adds a push for each pattern of branches or tags.
func (e *examples) refs(prefix string, patterns ...string) {
	for _, pattern := range positive(patterns) {
		ref := prefix + filter.Example(pattern)
		refs := prefix + repetition.ReplaceAllString(pattern, "*")

		if prefix == tagPrefix {
			e.add("tag "+pattern, fsm.EventTag, ref, refs)
		} else if strings.Trim(pattern, "*") != "" { // pushes has covered it
			e.add("push "+pattern, fsm.EventPush, ref, refs)
		}
	}
}

func positive(patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(p string) bool { return p == "" || p[0] == '!' })
}

// refTest matches a comparison of github.ref, ref_name or ref_type with a constant.
var refTest = lazyregexp.New(`github\.(ref|ref_name|ref_type)\s*(==|,)\s*'([\w./-]+)'`)

// testedRefs adds a push for each ref that the conditions in a file's text name.
func (e *examples) testedRefs(text string) {
	for _, m := range refTest.FindAllStringSubmatch(text, -1) {
		member, name := m[1], m[3]
		if m[2] == "," { // an argument of startsWith or contains
			name += anyName
		}

		switch {
		case member == "ref_type" && name == "tag", name == "refs/tags"+anyName:
			e.refs(tagPrefix, anyName)
		case strings.HasPrefix(name, tagPrefix):
			e.refs(tagPrefix, strings.TrimPrefix(name, tagPrefix))
		case strings.HasPrefix(name, branchPrefix), member == "ref_name" && m[2] == "==":
			e.refs(branchPrefix, strings.TrimPrefix(name, branchPrefix))
		}
	}
}

// branchFor returns the default branch if the patterns admit it, and otherwise one that they name.
func (e *examples) branchFor(patterns []string) string {
	list, _ := filter.Compile(patterns) // the planner reports the error
	if named := positive(patterns); len(named) > 0 && !list.Match(e.head.Branch()) {
		return filter.Example(named[0])
	}
	return e.head.Branch()
}

func (e *examples) pullRequest(bases []string) *Example {
	example := e.add(activity.PullRequest, fsm.EventPullRequest, "refs/pull/1/head", "refs/pull/**")
	example.Commit.PullRequest = 1
	example.Commit.Base = e.branchFor(bases)
	example.Commit.SourceBranch = AnyText
	return example
}

// activities adds an event of a user with write access for each subscription.
func (e *examples) activities(all activity.Subscriptions) {
	for _, s := range all {
		if len(s.Actions) == 0 {
			continue
		}

		a := &activity.Activity{ID: AnyText, Writer: true, Subjects: s.Subjects[:min(len(s.Subjects), 1)]}
		action := s.Actions[0]
		var example *Example
		switch s.Event {
		case activity.PullRequest:
			a.Closed = action == activity.Closed
			example = e.pullRequest(s.Branches)
			example.Name += " " + action
		case activity.Release:
			example = e.add(s.Event, activity.Release, tagPrefix+"v1.0.0", tagPrefix+anyName)
		case activity.WorkflowRun:
			a.Run = &activity.Run{
				Conclusion: activity.Success, Event: string(fsm.EventPush), SHA: e.head.SHA, Ref: e.head.Ref,
				Branch: e.branchFor(s.Branches), Protected: true,
			}
			example = e.onDefaultBranch(s.Event, activity.WorkflowRun)
		default:
			a.Issue = 1
			example = e.onDefaultBranch(s.Event, fsm.Event(s.Event))
		}
		example.Commit.Action, example.Commit.Activity = action, a
	}
}

// manual adds a manual build with a value for each required input.
func (e *examples) manual(name, workflow string, inputs []pipeline.Input) *Example {
	example := e.onDefaultBranch(name, fsm.EventManual)
	example.Commit.Workflow = workflow
	example.Inputs = make(map[string]string)

	for _, in := range inputs {
		switch {
		case in.HasDefault || !in.Required:
		case len(in.Options) > 0:
			example.Inputs[in.Name] = in.Options[0]
		case in.Type == "number":
			example.Inputs[in.Name] = "1"
		case in.Type == "boolean":
			example.Inputs[in.Name] = "true"
		default:
			example.Inputs[in.Name] = AnyText
		}
	}
	return example
}
