package fsm

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// PendingApprovals returns the steps that await approval and have no decision yet. Waiting alone is not enough,
// because the node keeps reporting a step until it has received the decision.
func (a *Attempt) PendingApprovals() []string {
	var open []string
	for _, step := range a.Waiting {
		if !slices.ContainsFunc(a.Decisions, func(d StepDecision) bool { return d.Step == step }) {
			open = append(open, step)
		}
	}
	return open
}

// awaitsStep reports whether a running job can only continue after a decision on a manual step.
func (j *Job) awaitsStep() bool {
	_, ok := j.stepsBeforeApproval()
	return ok
}

// stepsBeforeApproval returns the steps that have ended in a job whose other steps await approval, or depend on one that
// does. A node reports only the waiting steps, so ok is false unless they imply that no step is running or has failed.
func (j *Job) stepsBeforeApproval() (ended []pipeline.Step, ok bool) {
	a, _ := j.Current()
	pending := a.PendingApprovals()
	if len(pending) == 0 || j.Spec == nil || j.CanceledBy != "" {
		return nil, false
	}
	steps := j.Spec.Steps
	needs := func(i, k int) bool { return k < i && (!steps[i].Parallel || slices.Contains(steps[i].Needs, k)) }
	var waiting, reached []int // a step is reached if all its dependencies have passed or were skipped
	for i := range steps {
		held := steps[i].When.Manual && slices.Contains(pending, steps[i].Name)
		if held || slices.ContainsFunc(waiting, func(k int) bool { return needs(i, k) }) {
			waiting = append(waiting, i)
		}
		if held && steps[i].When.On == pipeline.OnSuccess {
			reached = append(reached, i)
		}
	}
	for k := range slices.Backward(steps) {
		switch {
		case slices.Contains(waiting, k):
		case slices.ContainsFunc(reached, func(i int) bool { return needs(i, k) }):
			reached, ended = append(reached, k), append(ended, steps[k])
		case steps[k].Skip == "":
			return nil, false
		}
	}
	return ended, len(waiting) > 0
}

// ApproveCommand returns the command line that approves a job or, if step is not empty, one of its steps.
func ApproveCommand(job, step string) string {
	if step == "" {
		return "narwhal approve " + job
	}
	return "narwhal approve " + job + " --step " + ShellQuote(step)
}

// ShellQuote quotes text, if necessary, so that a shell reads it as one word.
func ShellQuote(text string) string {
	plain := func(c rune) bool {
		return c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || strings.ContainsRune("-_./", c)
	}
	if text != "" && strings.TrimFunc(text, plain) == "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
