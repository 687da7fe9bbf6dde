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
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		id, err := parseBuild(args[0])
		if err != nil {
			return err
		}
		t, err := r.client.Timeline(ctx, id)
		if err != nil {
			return err
		}
		if t.LeftOut > 0 && !r.machineReadable() {
			defer r.infof("%d events are omitted after the first %d", t.LeftOut, fsm.GapAt)
		}
		return r.print(t, func(w io.Writer) { showTimeline(w, t) })
	}))
}

func showTimeline(w io.Writer, t api.Timeline) {
	terminal.Row(w, "INDEX", "TERM", "TIME", "JOB", "NAME", "EVENT", "ATTEMPT", "NODE", "STATUS", "CAUSE", "BY", "REASON")
	for _, m := range t.Moments {
		job, attempt, node := "", "", m.NodeName
		if m.Job != nil {
			job = m.Job.String()
		}
		if m.Attempt > 0 {
			attempt = strconv.Itoa(m.Attempt)
		}
		if node == "" {
			node = string(m.Node)
		}
		terminal.Row(w, m.Index, m.Term, m.At.Local().Format(millisLayout), job, m.Name, m.What, attempt, node, m.Status, m.Cause, m.By, m.Reason)
	}
}

const millisLayout = time.DateOnly + " 15:04:05.000"

func auditCommand() *cobra.Command {
	var r remote
	var before uint64
	var limit int
	cmd := &cobra.Command{
		Use:     "audit",
		Short:   "List audit log entries, newest first",
		Example: `narwhal audit -n 100`,
		Args:    cobra.NoArgs,
	}
	cmd.Flags().IntVarP(&limit, "limit", "n", 20, "maximum number of entries to list, 1 to 200")
	cmd.Flags().Uint64Var(&before, "before", 0, "list only entries older than this sequence number")
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		if err := checkFilter("", nil, limit); err != nil {
			return err
		}
		log, err := r.client.Audit(ctx, before, limit)
		if err != nil {
			return err
		}
		if log.Next != 0 && !r.machineReadable() {
			defer r.infof("more results are available with --before %d", log.Next)
		}
		return r.print(log, func(w io.Writer) {
			terminal.Row(w, "SEQ", "INDEX", "TERM", "TIME", "BY", "ACTION", "TARGET", "REPO", "BUILD")
			for _, d := range log.Deeds {
				build := any("")
				if d.Build != 0 {
					build = d.Build
				}
				terminal.Row(w, d.Seq, d.Index, d.Term, d.At.Local().Format(time.DateTime), d.By, d.Did, d.On, d.Repo, build)
			}
		})
	}))
}
