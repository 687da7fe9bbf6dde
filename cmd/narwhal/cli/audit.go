package cli

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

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
			terminal.Row(w, "SEQ", "INDEX", "TERM", "TIME", "BY", "ACTION", "TARGET", "REPO", "BUILD", "COMMENT")
			for _, e := range log.Deeds {
				build := any("")
				if e.Build != 0 {
					build = e.Build
				}
				terminal.Row(w, e.Seq, e.Index, e.Term, e.At.Local().Format(time.DateTime), e.By, e.Did, e.On, e.Repo,
					build, e.Comment)
			}
		})
	}))
}
