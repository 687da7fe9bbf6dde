package cli

import (
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// showRuns prints the runs of a build's workflows.
func showRuns(w io.Writer, runs []fsm.WorkflowRun) {
	if len(runs) == 0 {
		return
	}

	fmt.Fprintln(w)
	terminal.Row(w, "WORKFLOW", "RUN", "STATUS", "ATTEMPT", "DURATION", "TITLE")
	for _, r := range runs {
		attempt := fmt.Sprint(r.Attempt)
		if r.Debug {
			attempt += ", with debug logging"
		}
		if r.Reused {
			attempt += ", reused"
		}
		terminal.Row(w, path.Base(r.File), statustext.RunLabel(r), runStatus(r), attempt,
			terminal.Took(r.StartedAt, r.EndedAt), r.Title)
	}
}

func runStatus(r fsm.WorkflowRun) terminal.Cell {
	if r.Status == fsm.AwaitingApproval {
		return terminal.Marked(fsm.Held, statustext.Of(r.Status, "", ""))
	}
	return terminal.Marked(r.Status, string(r.Status))
}

// runLabels names the first runs, and counts the others.
func runLabels(runs []fsm.WorkflowRun) string {
	const maxLabels = 2

	var labels []string
	for _, r := range runs[:min(len(runs), maxLabels)] {
		labels = append(labels, statustext.RunLabel(r))
	}
	if more := len(runs) - len(labels); more > 0 {
		labels = append(labels, fmt.Sprintf("%d more", more))
	}
	return strings.Join(labels, ", ")
}
