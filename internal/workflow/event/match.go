package event

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/filter"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// checksRequested is the activity type of a merge group.
const checksRequested = "checks_requested"

const (
	// maxFilterWork limits the bytes of patterns times the bytes of paths that one filter compares. Beyond it, the
	// filter matches.
	maxFilterWork = 1 << 30
	// maxRecordedPath is the length of the longest path that Result.Changes names.
	maxRecordedPath = 256
)

// Result says whether an event starts a workflow.
type Result struct {
	// Skip is the reason why the workflow does not run, or "".
	Skip string
	// Failure is set if the workflow cannot start, for example because an input is invalid.
	Failure string
	// Inputs is the inputs context, and EventInputs is jobspec.Spec.EventInputs.
	Inputs      expr.Value
	EventInputs map[string]string
	// Action and Label are those of jobspec.Spec.
	Action, Label string
	// Changes is why a path filter matched a push or a pull request.
	Changes pipeline.Changes
}

// ChangedPaths returns the paths that a build changes. If they are not known, every path filter matches.
type ChangedPaths func() (paths []string, known bool, err error)

// Match evaluates a workflow's "on" for the build of a plan job. It calls changed only if a path filter decides, and
// returns only that function's error.
func Match(wf *workflow.Workflow, w *link.Work, changed ChangedPaths) (Result, error) {
	c := w.Commit
	name, none := Name(c), expr.Map()
	on := wf.Event(name)
	switch {
	case !Selects(c, wf.Path):
		return Result{Skip: "the build is for " + cmp.Or(c.Workflow, "a schedule of the pipeline file")}, nil
	case name == Dispatch:
		return dispatch(wf, w.Inputs), nil
	case c.Event == fsm.EventManual && len(w.Inputs) > 0:
		return Result{Skip: "the build has inputs, but names no workflow" + hint(wf, c)}, nil
	case on == nil:
		return Result{Skip: fmt.Sprintf(`"on" does not list the event %s%s`, name, hint(wf, c))}, nil
	case w.Workflow != nil && w.Workflow.Run.SentByApp:
		return Result{Skip: "the token of a job has caused the event; retry the build to run the workflow"}, nil
	case isQueuePush(wf, c):
		return Result{Skip: "the build for the event merge_group runs it on this commit"}, nil
	}
	filters, err := compile(on)
	if err != nil {
		return Result{Failure: fmt.Sprintf("%s:%d: %v", wf.Path, on.Pos.Line, err)}, nil
	}

	implied, wrongType := matchTypes(on, c)
	if skip := cmp.Or(wrongType, runMismatch(on, c), filters.refMismatch(w)); skip != "" {
		return Result{Skip: skip + hint(wf, c)}, nil
	}
	if !filters.has("paths") || c.Tag() != "" {
		return Result{Inputs: none, Action: implied, Label: namedLabel(wf, c)}, nil
	}

	paths, known, err := changed()
	if err != nil {
		return Result{}, err
	}
	result := filters.matchPaths(paths, known)
	result.Inputs = none
	result.Action = implied
	result.Label = namedLabel(wf, c)
	if c.Event != fsm.EventPush && c.Event != fsm.EventPullRequest {
		result.Changes = pipeline.Changes{}
	}
	return result, nil
}

// isQueuePush reports whether c is the push to a merge queue's branch, and the workflow also runs for the merge_group
// webhook of that commit. No such webhook follows a push that was found by polling.
func isQueuePush(wf *workflow.Workflow, c fsm.Commit) bool {
	return wf.Event(MergeGroup) != nil && c.Event == fsm.EventPush && c.InMergeQueue() && c.Delivery != ""
}

// hint returns the flags with which a manual build can run a workflow that it has skipped.
func hint(wf *workflow.Workflow, c fsm.Commit) string {
	if c.Event != fsm.EventManual {
		return ""
	}
	var flags []string
	for _, on := range wf.On {
		switch {
		case on.Name == Dispatch:
			flags = append(flags, "--workflow "+FileName(wf.Path))
		case on.Name != Name(c) && (on.Name == Push || on.Name == PullRequest || on.Name == Schedule):
			flags = append(flags, "--event "+on.Name)
		}
	}
	if flags == nil {
		return ""
	}
	return " (to run it, use " + strings.Join(flags, " or ") + ")"
}

// matchTypes returns why "types" excludes the build, or "". implied is set if it lists only one of impliedActions.
func matchTypes(on *workflow.Event, c fsm.Commit) (implied, mismatch string) {
	types, candidates := typesOf(on), []string{c.Action}
	switch {
	case on.Name == MergeGroup:
		candidates = []string{checksRequested}
	case c.Activity != nil:
	case on.Name == PullRequest:
		candidates = activity.PullRequestActions(c.Action)
	default:
		return "", ""
	}

	if slices.ContainsFunc(candidates, func(t string) bool { return slices.Contains(types, t) }) {
		return "", ""
	}
	for _, action := range impliedActions(c) {
		if slices.Contains(types, action) {
			return action, ""
		}
	}
	return "", fmt.Sprintf("on.%s.types does not list %.40s", on.Name, candidates[0])
}

// filters holds the compiled filters of an entry of "on".
type filters struct {
	on    *workflow.Event
	lists map[string]filter.List
}

const ignoreSuffix = "-ignore"

func compile(on *workflow.Event) (f filters, err error) {
	f = filters{on, make(map[string]filter.List)}
	for _, kind := range []string{"branches", "tags", "paths"} {
		for _, key := range []string{kind, kind + ignoreSuffix} {
			if len(on.Filters[key]) == 0 {
				continue
			}
			if f.lists[key], err = filter.Compile(on.Filters[key]); err != nil {
				return f, fmt.Errorf("on.%s.%s: %w", on.Name, key, err)
			}
		}
	}
	return f, nil
}

// has reports whether there is a filter for branches, tags or paths, in either form.
func (f filters) has(kind string) bool {
	return f.lists[kind] != nil || f.lists[kind+ignoreSuffix] != nil
}

// rejecting returns the key of the filter that excludes a name, or "".
func (f filters) rejecting(kind, name string) string {
	switch {
	case f.lists[kind] != nil && !f.lists[kind].MatchSome(name):
		return "on." + f.on.Name + "." + kind
	case f.lists[kind+ignoreSuffix].MatchAll(name):
		return "on." + f.on.Name + "." + kind + ignoreSuffix
	}
	return ""
}

// refMismatch returns why the filters for branches and tags exclude the build, or "".
func (f filters) refMismatch(w *link.Work) string {
	kind, other, noun, name := "branches", "tags", "branch", w.Commit.Branch()
	switch {
	case f.on.Name == activity.WorkflowRun:
		name = w.Commit.Activity.Run.Branch
	case f.on.Name != Push:
		noun, name = "base branch", baseBranch(w)
	case w.Commit.Tag() != "":
		kind, other, noun, name = "tags", "branches", "tag", w.Commit.Tag()
	}
	if !f.has(kind) && f.has(other) {
		return fmt.Sprintf("on.%s lists only %s", f.on.Name, other)
	}
	if key := f.rejecting(kind, name); key != "" {
		return fmt.Sprintf("%s excludes the %s %s", key, noun, name)
	}
	return ""
}

// matchPaths returns a Result with Skip or Changes.
func (f filters) matchPaths(paths []string, known bool) Result {
	all := Result{Changes: pipeline.Changes{All: true}}
	if !known {
		return all
	}
	size := len(strings.Join(slices.Concat(f.on.Filters["paths"], f.on.Filters["paths"+ignoreSuffix]), " "))
	work, key := 0, "on."+f.on.Name
	for _, path := range paths {
		key = f.rejecting("paths", path)
		work += size * len(path)
		recordable := len(path) <= maxRecordedPath && strings.ToValidUTF8(path, "") == path
		switch {
		case key == "" && recordable:
			return Result{Changes: pipeline.Changes{Paths: []string{path}}}
		case key == "" || work > maxFilterWork:
			return all
		}
	}
	if len(paths) == 0 {
		return Result{Skip: key + " has a path filter, and no file has changed"}
	}
	return Result{Skip: key + " excludes all changed files"}
}
