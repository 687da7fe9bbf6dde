//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/snapshot"
)

func snapshotRestore() *cobra.Command {
	var source snapshotSource
	var opts backup.RestoreOptions
	var yes bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a cluster from a snapshot",
		Long: `Restore a cluster from a snapshot. This host becomes the first node of a new
generation of the cluster. Stop all nodes first. All changes since the snapshot
was saved are lost.

If the data directory is empty, a new node is created. If it belongs to a node
of the saved cluster, that node keeps its identity, job logs and artifacts, and
its old Raft log is moved aside. Start that node first, then the others. They
set aside their Raft logs and rejoin with their files.

Pools, scheduled backups and deletions in the bucket are paused until you run
"narwhal snapshot confirm".`,
		Example: `narwhal snapshot restore narwhal.snapshot --data-dir /var/lib/narwhal --yes
narwhal snapshot restore latest --from 's3://ci?region=eu-west-1' --yes`,
		Args: cobra.ExactArgs(1),
	}
	source.register(cmd)
	f := cmd.Flags()
	f.StringVar(&opts.DataDir, "data-dir", "/var/lib/narwhal",
		"data `directory` of the node to restore into [$"+flags.Variable("data-dir")+"]")
	f.BoolVar(&yes, "yes", false, "confirm that no node of the cluster is running (required)")
	f.UintVar(&opts.AcceptLostBuilds, "accept-lost-builds", 0,
		"delete up to this many archived builds from the history if neither the snapshot nor the data directory has them")
	f.BoolVar(&opts.AcceptLostSecrets, "accept-lost-secrets", false,
		"restore a download from the API even if the data directory has no keys for its secrets")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if dir := os.Getenv(flags.Variable("data-dir")); dir != "" && !f.Changed("data-dir") {
			opts.DataDir = dir // the node reads this variable too
		}
		if !yes {
			return exit.Misuse("restoring loses all changes since the snapshot, and duplicates the cluster if it is " +
				"still running; stop all nodes, then confirm with --yes")
		}
		opts.Log = (&flags.Log{Level: "info", Format: "text"}).New(os.Stderr)
		return source.read(cmd, args[0], func(header snapshot.Header, stream io.Reader) error {
			id, report, err := backup.Restore(cmd.Context(), header, stream, opts)
			if errors.Is(err, cluster.ErrLocked) {
				return fmt.Errorf("%w: stop the node first", err)
			}
			if err != nil {
				return err
			}
			for _, warning := range restoreWarnings(report, opts) {
				fmt.Fprintf(cmd.ErrOrStderr(), "narwhal: warning: %s\n", terminal.Plain(warning))
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "narwhal:", backup.ConfirmationNotice)
			fmt.Fprintf(cmd.OutOrStdout(),
				"node %s is the only voter of cluster %s, generation %d; start it with `narwhal node`\n",
				id.NodeID, id.ClusterID, id.Generation)
			return nil
		})
	}
	return cmd
}

// restoreWarnings describes what a restored cluster lacks.
func restoreWarnings(report backup.Report, opts backup.RestoreOptions) (warnings []string) {
	switch {
	case report.LostBuilds == 0:
	case opts.AcceptLostBuilds > 0:
		warnings = append(warnings, "deleted "+report.DescribeLostBuilds()+" from the history")
	default:
		warnings = append(warnings, fmt.Sprintf("%s stay hidden until a node that has them rejoins; if none will, "+
			"restore again with --accept-lost-builds %d", report.DescribeLostBuilds(), report.LostBuilds))
	}
	if report.Files != nil && report.Files.Unreachable > 0 {
		warnings = append(warnings,
			fmt.Sprintf("the snapshot lacks %d logs, artifact archives and uploads", report.Files.Unreachable))
	}
	if len(report.Undecryptable) > 0 {
		warnings = append(warnings, "cannot decrypt "+report.DescribeUndecryptable()+"; set these again")
	}
	if warning := backup.OwnerWarning(opts.DataDir); warning != "" {
		warnings = append(warnings, warning)
	}
	return warnings
}
