package cli

import (
	"cmp"
	"io"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// showAttempts prints the rows of a job's attempts and their steps.
func showAttempts(w io.Writer, j *api.Job) {
	for _, a := range j.Attempts {
		title := j.AttemptTitle(a.N)
		if title == "" {
			continue
		}

		status := terminal.Marked(a.Status, terminal.Plain(statustext.Of(a.Status, a.Cause, a.Reason)))
		if a.Outage {
			status = terminal.Marked(fsm.Queued, statustext.Outage)
		}
		terminal.Row(w, "", "  "+title, status, cmp.Or(a.NodeName, string(a.Node)), terminal.Took(a.StartedAt, a.EndedAt),
			formatExitCode(a.Status, a.ExitCode), formatCPUTime(a.CPUTime), peakMemoryCell(a.PeakMemory))

		for _, step := range a.Steps {
			terminal.Row(w, "", "    "+j.StepTitle(step.Name), terminal.Marked(step.Status, stepStatus(step)), "",
				terminal.Took(step.StartedAt, step.EndedAt), formatExitCode(step.Status, step.ExitCode),
				formatCPUTime(step.CPUTime), peakMemoryCell(step.PeakMemory))
		}
	}
}

// showOutage prints the last error of a job that waits for a server, also while it tries that server again.
func showOutage(w io.Writer, j *api.Job) {
	last := len(j.Attempts) - 1
	switch {
	case j.Status == fsm.Assigned, j.Status == fsm.Running && j.Kind == fsm.KindPlan:
		last--
	case j.Status != fsm.Queued:
		return
	}

	if last >= 0 && j.Attempts[last].Outage {
		showReason(w, j.Name+": waiting for a server: "+j.Attempts[last].Reason)
	}
}

// showChangeOfCommit prints why a plan job was last repeated for another commit.
func showChangeOfCommit(w io.Writer, j *api.Job) {
	for _, a := range slices.Backward(j.Attempts[:max(0, len(j.Attempts)-1)]) {
		if j.ID.Seq == 0 && a.Cause == fsm.CauseReplaced {
			terminal.Row(w, "commit", a.Reason)
			return
		}
	}
}
