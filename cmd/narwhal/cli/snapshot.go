//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/snapshot"
)

func snapshotCommand(version string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Back up and restore the cluster state",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(snapshotSave(version), snapshotList(), snapshotInspect(), snapshotVerify(), snapshotRestore(),
		snapshotConfirm())
	return cmd
}

func snapshotInspect() *cobra.Command {
	var source snapshotSource
	r := remote{} // used only for printing
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Check a snapshot and summarize its contents",
		Long: `Read a whole snapshot, check its digests and summarize its contents. This needs
neither a node nor disk space. "narwhal snapshot verify" also tries a restore.`,
		Example: `narwhal snapshot inspect /backup/narwhal.snapshot`,
		Args:    cobra.ExactArgs(1),
	}
	source.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.initOutput(cmd); err != nil {
			return err
		}
		var report backup.Report
		err := source.read(cmd, args[0], func(header snapshot.Header, stream io.Reader) (err error) {
			report, err = backup.Inspect(header, stream)
			return err
		})
		if lost := (*backup.LostBuildsError)(nil); err != nil && !errors.As(err, &lost) {
			return err
		}
		return errors.Join(r.print(report, func(w io.Writer) { printReport(w, report) }), err)
	}
	r.addColorFlag(cmd)
	return r.withJSON(cmd)
}

// verification is the output of `narwhal snapshot verify`.
type verification struct {
	*backup.Report        // nil if the snapshot cannot be read
	OK             bool   `json:"ok"`
	Error          string `json:"error,omitempty"`
}

func snapshotVerify() *cobra.Command {
	var source snapshotSource
	r := remote{} // used only for printing
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Test a snapshot by restoring it into a temporary directory",
		Long: `Restore a snapshot into a new directory under $TMPDIR, report what it holds, and
delete that directory. No node is started or contacted, so the cluster can keep
running.

The exit status is 1 if a restore into an empty data directory would fail, would
need an --accept flag, or would not decrypt every secret.`,
		Example: `narwhal snapshot verify /backup/narwhal.snapshot
narwhal snapshot verify latest --from 's3://ci?region=eu-west-1' --json`,
		Args: cobra.ExactArgs(1),
	}
	source.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.initOutput(cmd); err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGHUP) // also clean up if the terminal closes
		defer stop()
		cmd.SetContext(ctx)
		var v verification
		err := source.read(cmd, args[0], func(header snapshot.Header, stream io.Reader) (err error) {
			v.Report, err = backup.Verify(ctx, header, stream, os.TempDir())
			return err
		})
		if v.OK = err == nil; !v.OK {
			v.Error = err.Error()
		}
		return errors.Join(r.print(v, func(w io.Writer) {
			if v.Report != nil {
				printReport(w, *v.Report)
			}
			if v.OK {
				terminal.Row(w, "result", "the snapshot can be restored")
			}
		}), err)
	}
	r.addColorFlag(cmd)
	return r.withJSON(cmd)
}

func printReport(w io.Writer, v backup.Report) {
	saved := v.SavedAt.Local().Format(time.RFC3339)
	if v.ClusterID == "" {
		terminal.Row(w, "cluster", "unknown: the file is a download from the API, and has no keys")
		terminal.Row(w, "last change", saved)
	} else {
		terminal.Row(w, "cluster", fmt.Sprintf("%s, generation %d", v.ClusterID, v.Generation))
		terminal.Row(w, "saved", fmt.Sprintf("%s by narwhal %s", saved, v.SavedBy))
	}
	terminal.Row(w, "state version", v.StateVersion)
	terminal.Row(w, "index", v.Index)
	terminal.Row(w, "repositories", v.Repositories)
	terminal.Row(w, "builds", fmt.Sprintf("%d (%d unfinished, %d archived)", v.Builds, v.Live, v.Archived))
	terminal.Row(w, "nodes", v.Nodes)
	terminal.Row(w, "secrets", v.Secrets)
	terminal.Row(w, "encrypted values", fmt.Sprintf("%d of %d decrypt", v.Encrypted-len(v.Undecryptable), v.Encrypted))
	terminal.Row(w, "schedules", v.Schedules)
	terminal.Row(w, "files", describeFiles(v.Files))
	if missing := v.Missing(0); missing != "" {
		terminal.Row(w, "missing", missing)
	}
	terminal.Row(w, "hash", v.Hash)
}

func snapshotList() *cobra.Command {
	r := remote{} // used only for printing
	cmd := &cobra.Command{
		Use:   "list LOCATION",
		Short: "List the scheduled backups in a directory or bucket",
		Long: `List the scheduled backups, newest first. LOCATION is the value of the nodes'
--backup-dir or --blob-bucket. This command needs neither a node nor the
passphrase.`,
		Example: `narwhal snapshot list /mnt/backups
narwhal snapshot list 's3://ci?region=eu-west-1'`,
		Args: cobra.ExactArgs(1),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.initOutput(cmd); err != nil {
			return err
		}
		store, err := openBackups(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		defer func() { _ = store.Close() }()
		entries, err := backup.List(cmd.Context(), store)
		if err != nil {
			return err
		}
		if len(entries) == 0 && !r.machineReadable() {
			r.infof("%s has no scheduled backups", store)
			return nil
		}
		return r.print(append([]backup.Entry{}, entries...), func(w io.Writer) {
			terminal.Row(w, "NAME", "SAVED", "SIZE", "CONTENTS")
			for _, e := range entries {
				contents := "complete"
				if e.Incomplete {
					contents = "incomplete"
				}
				terminal.Row(w, e.Name, e.SavedAt.Local().Format(time.RFC3339), display.Bytes(e.Size), contents)
			}
		})
	}
	r.addColorFlag(cmd)
	return r.withJSON(cmd)
}
