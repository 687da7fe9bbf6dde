package pipeline

// This file plans the builds of activities, such as a release or a label. Such a build runs only the jobs whose "when"
// asks for it, and the jobs that those need. A file that names no activity therefore runs for none.

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/forge/activity"
)

// activityFilter holds the keys of a condition that describe an activity. A nil list matches everything.
type activityFilter struct {
	actions, labels, comments, workflows, conclusions []string
}

var conclusions = []string{activity.Success, activity.Failure, "canceled"}

// conclusionOf returns the result of a run in the spelling of pipeline files.
func conclusionOf(run *activity.Run) string {
	if run.Conclusion == activity.Canceled {
		return "canceled"
	}
	return run.Conclusion
}

// activityKey reads a key of activityFilter. It ignores other keys.
func (r *reader) activityKey(c *condition, e entry) {
	switch e.key {
	case "action":
		var known []string
		for _, kind := range activity.Kinds {
			known = append(known, kind.Actions...)
		}
		c.actions = r.choices(e.value, "when.action", slices.Compact(slices.Sorted(slices.Values(known))))
	case "label":
		c.labels = r.globs(e.value, "when.label")
	case "comment":
		c.comments = r.globs(e.value, "when.comment")
	case "workflow":
		c.workflows = r.globs(e.value, "when.workflow")
	case "conclusion":
		c.conclusions = r.choices(e.value, "when.conclusion", conclusions)
	}
}

// choices reads one or more of the known words.
func (r *reader) choices(n *yaml.Node, keyPath string, known []string) (all []string) {
	for _, word := range r.oneOrMore(n, keyPath, maxNameLen, maxPaths) {
		if slices.Contains(known, word.text) {
			all = append(all, word.text)
		} else {
			r.errorf(word.at, "%s: %s", keyPath, invalidChoice(word.text, known))
		}
	}
	return all
}

// kinds returns the events with actions that c names without a "!".
func (c condition) kinds() []activity.Kind {
	return slices.DeleteFunc(slices.Clone(activity.Kinds), func(k activity.Kind) bool {
		return !slices.Contains(c.events, k.Event)
	})
}

// subscriptions returns the activities that c asks for.
func (c condition) subscriptions() (all activity.Subscriptions) {
	for _, kind := range c.kinds() {
		s := activity.Subscription{Event: kind.Event, Actions: []string{kind.Default}, Subjects: activity.Prefixes(c.labels)}
		if c.actions != nil {
			s.Actions = slices.Clone(c.actions)
		}
		s.Actions = slices.DeleteFunc(s.Actions, func(action string) bool { return !activity.Is(kind.Event, action) })
		switch kind.Event {
		case activity.IssueComment:
			s.Subjects = activity.Prefixes(c.comments)
		case activity.WorkflowRun:
			s.Subjects, s.Branches = activity.Prefixes(c.workflows), activity.Prefixes(c.branches)
		case activity.PullRequest:
			s.Branches = activity.Prefixes(c.branches)
		}
		if len(s.Actions) > 0 {
			all = append(all, s)
		}
	}
	return all
}

// subscribe checks the conditions of a job or a pipeline, and records the activities that they ask for.
func (r *reader) subscribe(all []condition, at *yaml.Node) {
	for _, c := range all {
		r.subscriptions = r.subscriptions.With(c.subscriptions()...)
		kinds := c.kinds()
		for _, action := range c.actions {
			if !slices.ContainsFunc(kinds, func(k activity.Kind) bool { return slices.Contains(k.Actions, action) }) {
				r.errorf(at, `when: no event of this condition has the action %s; add one, as in `+
					`{event: pull_request, action: labeled}`, action)
			}
		}
		switch afterRun := slices.Contains(c.events, activity.WorkflowRun); {
		case afterRun && c.workflows == nil:
			r.errorf(at, `when: the event workflow_run requires "workflow"; add the name of a workflow or a pipeline`)
		case !afterRun && len(c.workflows)+len(c.conclusions) > 0:
			r.errorf(at, `when: "workflow" and "conclusion" require "event: workflow_run"`)
		case c.comments != nil && !slices.Contains(c.events, activity.IssueComment):
			r.errorf(at, `when: "comment" requires "event: issue_comment"`)
		}
	}
}

// asking returns the conditions that ask for the activity of f.
func asking(all []condition, f Facts) []condition {
	return slices.DeleteFunc(slices.Clone(all), func(c condition) bool {
		return !c.subscriptions().Match(f.Event, f.Action, nil, "")
	})
}

// evaluateJob is evaluate for the conditions of a job. A job without "when" has one that is empty.
func (r *reader) evaluateJob(all []condition, decl *jobDecl, f Facts) whenResult {
	isWaived := f.Activity != nil && f.Event == eventPullRequest && labelsExclude(all, f)
	if f.Activity != nil && !r.needed[decl.name] && !r.pipelineAsks {
		if all = asking(all, f); len(all) == 0 {
			return whenResult{skip: fmt.Sprintf(`"when" does not name the event %s with the action %s`, f.Event, f.Action)}
		}
	}

	if !slices.ContainsFunc(all, func(c condition) bool { return c.success && r.allowsPush(c, f) }) {
		r.filters.isDisabled = true
	}

	result := r.evaluate(all, f)
	result.waived = isWaived
	return result
}

// labelsExclude reports whether some conditions are for the event and the ref, and a current label excludes each of them.
func labelsExclude(all []condition, f Facts) (excluded bool) {
	for _, c := range all {
		if c.refMismatch(f) != "" {
			continue
		}

		_, negated := c.labelGlobs()
		if excluded = anyMatches(negated, f.Labels); !excluded {
			break
		}
	}
	return excluded
}

// neededJobs returns the direct and indirect dependencies of the jobs that ask for an activity. The jobs of a generated
// file count too, because their generator has run. It returns nil for any other build.
func (f *File) neededJobs(facts Facts) map[string]bool {
	if facts.Activity == nil {
		return nil
	}
	facts.FollowUp = nil
	trial := reader{files: f.files, budget: maxExpanded}
	base := &scope{facts: facts.variables(), operator: f.operator.withCommit(facts), inputs: trial.resolveInputs(f, facts)}
	needed := make(map[string]bool)
	for _, decl := range f.jobs {
		runs := func(inst instance) bool { return trial.job(f, decl, inst, base, &facts).Skip == "" }
		if f.generator != nil {
			needed[decl.name] = true
		} else if len(decl.needs) > 0 && slices.ContainsFunc(decl.instances, runs) {
			for _, need := range decl.needs {
				needed[need.text] = true
			}
		}
	}
	return f.withDependencies(needed)
}

// mismatch is like reader.mismatch, for the keys of c.
func (c activityFilter) mismatch(f Facts) string {
	actions := []string{f.Action}
	if f.Activity == nil && f.Event == eventPullRequest {
		actions = activity.PullRequestActions(f.Action)
	}
	labels, labelsMatch := c.matchLabels(f)
	listed := func(action string) bool { return slices.Contains(c.actions, action) }
	values := f.eventVariables()
	comment, workflow, conclusion := values[commentVariable], values[workflowVariable], values[conclusionVariable]
	switch {
	case c.actions != nil && !slices.ContainsFunc(actions, listed):
		return fmt.Sprintf("action is %s; requires %s", quoteIfNeeded(f.Action), describeGlobs(c.actions))
	case !labelsMatch:
		return fmt.Sprintf("labels are %s; requires %s", quote(strings.Join(labels, ", ")), describeGlobs(c.labels))
	case !matchText(c.comments, comment):
		return fmt.Sprintf("comment is %s; requires %s", quote(comment), describeGlobs(c.comments))
	case !matchText(c.workflows, workflow):
		return fmt.Sprintf("workflow is %s; requires %s", quoteIfNeeded(workflow), describeGlobs(c.workflows))
	case !matchText(c.conclusions, conclusion):
		return fmt.Sprintf("conclusion is %s; requires %s", quoteIfNeeded(conclusion), describeGlobs(c.conclusions))
	}
	return ""
}

// matchLabels evaluates when.label, and returns the labels that have decided. No current label may match a glob with
// "!". If there are other globs, one must match a label. If the event has changed labels, it must match one of those,
// unless the event has removed an excluded label and the job also runs for added ones.
func (c activityFilter) matchLabels(f Facts) (labels []string, ok bool) {
	required, excluded := c.labelGlobs()
	if anyMatches(excluded, f.Labels) {
		return f.Labels, false
	}

	labels = f.Labels
	if (f.Action == activity.Labeled || f.Action == activity.Unlabeled) && f.Activity.Subject() != "" {
		labels = f.Activity.Subjects
		if anyMatches(excluded, labels) && (c.actions == nil || slices.Contains(c.actions, activity.Labeled)) {
			labels = f.Labels
		}
	}
	return labels, required == nil || anyMatches(required, labels)
}

// labelGlobs returns the globs of when.label that have no "!", and the others without it.
func (c activityFilter) labelGlobs() (required, excluded []string) {
	for _, g := range c.labels {
		if glob, negated := strings.CutPrefix(g, "!"); negated {
			excluded = append(excluded, glob)
		} else {
			required = append(required, glob)
		}
	}
	return required, excluded
}

func anyMatches(globs, labels []string) bool {
	return slices.ContainsFunc(globs, func(glob string) bool {
		return slices.ContainsFunc(labels, func(label string) bool { return matchGlob(glob, label) })
	})
}

const (
	commentVariable    = "NARWHAL_COMMENT"
	workflowVariable   = "NARWHAL_RUN_WORKFLOW"
	conclusionVariable = "NARWHAL_RUN_CONCLUSION"
)

// eventVariables returns the commit variables that only some events have. The others are empty.
func (f Facts) eventVariables() map[string]string {
	var a activity.Activity
	var run activity.Run
	if f.Activity != nil {
		a = *f.Activity
	}
	if a.Run != nil {
		run = *a.Run
	}
	only := func(applies bool, value string) string {
		if applies {
			return value
		}
		return ""
	}
	return map[string]string{
		"NARWHAL_EVENT_ACTION": f.Action, "NARWHAL_LABELS": strings.Join(f.Labels, ","),
		"NARWHAL_MERGED": only(a.Merged, "true"), "NARWHAL_ISSUE": only(a.Issue != 0, strconv.Itoa(a.Issue)),
		"NARWHAL_ON_PULL_REQUEST": only(a.OnPullRequest, "true"), commentVariable: only(f.Event == activity.IssueComment, a.Subject()),
		workflowVariable: only(a.Run != nil, a.Subject()), conclusionVariable: conclusionOf(&run),
		"NARWHAL_RUN_BUILD": only(a.Run != nil, strconv.FormatUint(run.Build, 10)), "NARWHAL_RUN_COMMIT": run.SHA,
		"NARWHAL_RUN_BRANCH": run.Branch,
	}
}
