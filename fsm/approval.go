package fsm

import (
	"slices"
	"strings"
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
