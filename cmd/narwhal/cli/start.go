package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

func addFollowFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().BoolP("follow", "f", false, "stream the logs, and exit with 1 unless the build passed")
}

// reportStarted prints the number of a new build. If follow is set, it streams the logs and prints the result instead.
func (r *remote) reportStarted(ctx context.Context, b api.Build, follow bool) error {
	started := fmt.Sprintf("build %d: commit %s on %s of %s", b.ID, terminal.Short(b.SHA), b.Ref, b.Repo)
	if follow {
		r.infof("%s", started)
		return r.watchToEnd(ctx, b.ID)
	}
	if r.machineReadable() {
		return r.print(b, nil)
	}
	fmt.Fprintln(r.out, b.ID)
	r.infof("%s; follow it with `narwhal logs -f %d`", started, b.ID)
	return nil
}
