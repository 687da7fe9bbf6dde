package cli

import (
	"context"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

func timelineCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "timeline BUILD",
		Short: "Show the event history of a build",
		Long: `Show the events of a build and its jobs in Raft log order. Each row has the
index and term of the log entry, the node, the cause, and who requested the
change. The term changes with each new leader.`,
		Example: `narwhal build timeline 42`,
		Args:    cobra.ExactArgs(1),
	}
	return r.buildQuery(cmd, func(ctx context.Context, id fsm.BuildID) error {
		t, err := r.client.Timeline(ctx, id)
		if err != nil {
			return err
		}
		if t.LeftOut > 0 && !r.machineReadable() {
			defer r.infof("%d events are omitted after the first %d", t.LeftOut, fsm.GapAt)
		}
		return r.print(t, func(w io.Writer) { showTimeline(w, t) })
	})
}

func showTimeline(w io.Writer, t api.Timeline) {
	terminal.Row(w, "INDEX", "TERM", "TIME", "JOB", "NAME", "EVENT", "ATTEMPT", "NODE", "STATUS", "BY", "REASON")
	for _, e := range t.Moments {
		job, attempt, node := "", "", e.NodeName
		if e.Job != nil {
			job = e.Job.String()
		}
		if e.Attempt > 0 {
			attempt = strconv.Itoa(e.Attempt)
		}
		if node == "" {
			node = string(e.Node)
		}
		terminal.Row(w, e.Index, e.Term, e.At.Local().Format(millisLayout), job, e.Name, e.What, attempt, node,
			terminal.Marked(e.Status, statustext.Of(e.Status, e.Cause, e.Reason)), e.By, statustext.Detail(e.Cause, e.Reason))
	}
}

const millisLayout = time.DateOnly + " 15:04:05.000"
