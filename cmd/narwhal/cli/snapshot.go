//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/snapshot"
)

func snapshotCommand(version string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Back up and restore the cluster state",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(snapshotSave(version), snapshotInspect(), snapshotRestore())
	return cmd
}

// snapshotView is the output of `narwhal snapshot inspect`.
type snapshotView struct {
	ClusterID  string    `json:"cluster_id"`
	Generation uint64    `json:"generation"`
	Index      uint64    `json:"index"`
	SavedAt    time.Time `json:"saved_at"`
	SavedBy    string    `json:"saved_by"`
	Builds     int       `json:"builds"`
	Live       int       `json:"live"`
	Nodes      int       `json:"nodes"`
	Secrets    int       `json:"secrets"`
	Schedules  int       `json:"schedules"`
	Hash       string    `json:"hash"`

	LostBuilds int                    `json:"lost_builds,omitempty"` // archived builds that no node had
	Files      *storage.BackupSummary `json:"files,omitempty"`
}

// missing describes the data that could not be reached when the snapshot was saved. It returns "" if there is none.
func (v snapshotView) missing() string {
	var parts []string
	if v.LostBuilds > 0 {
		parts = append(parts, fmt.Sprintf("%d archived builds", v.LostBuilds))
	}
	if v.Files != nil && v.Files.Unreachable > 0 {
		parts = append(parts, fmt.Sprintf("%d logs, artifact archives and uploads", v.Files.Unreachable))
	}
	return strings.Join(parts, " and ")
}

func snapshotInspect() *cobra.Command {
	var p passphrase
	r := remote{} // used only for printing
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Verify a snapshot and summarize its contents",
		Long: `Read a whole snapshot and summarize its contents. If this succeeds, the snapshot
can be restored. This command does not need a node.`,
		Example: `narwhal snapshot inspect /backup/narwhal.snapshot`,
		Args:    cobra.ExactArgs(1),
	}
	p.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.initOutput(cmd); err != nil {
			return err
		}
		header, state, err := openSnapshot(cmd, &p, args[0])
		if err != nil {
			return err
		}
		defer func() { _ = state.Close() }()
		v, err := inspectSnapshot(header, state)
		if err != nil {
			return err
		}
		return r.print(v, func(w io.Writer) {
			terminal.Row(w, "cluster", fmt.Sprintf("%s, generation %d", v.ClusterID, v.Generation))
			terminal.Row(w, "saved", fmt.Sprintf("%s by narwhal %s", v.SavedAt.Local().Format(time.RFC3339), v.SavedBy))
			terminal.Row(w, "index", v.Index)
			terminal.Row(w, "builds", fmt.Sprintf("%d (%d unfinished)", v.Builds, v.Live))
			terminal.Row(w, "nodes", v.Nodes)
			terminal.Row(w, "secrets", v.Secrets)
			terminal.Row(w, "schedules", v.Schedules)
			terminal.Row(w, "files", describeFiles(v.Files))
			if missing := v.missing(); missing != "" {
				terminal.Row(w, "missing", missing)
			}
			terminal.Row(w, "hash", v.Hash)
		})
	}
	r.addColorFlag(cmd)
	return r.withJSON(cmd)
}

func inspectSnapshot(header snapshot.Header, from io.Reader) (v snapshotView, err error) {
	s, rest, err := fsm.RestorePrefix(from)
	if err == nil {
		err = history.VerifyBackup(rest, s)
	}
	var files *storage.BackupSummary
	if err == nil {
		files, err = storage.VerifyBackup(rest)
	}
	if err != nil {
		return v, err
	}
	v = snapshotView{
		ClusterID: header.ClusterID, Generation: header.Generation, Index: header.Index, SavedAt: header.SavedAt,
		SavedBy: header.SavedBy, Live: s.LiveBuilds(), LostBuilds: s.Manifest().LostBuilds(), Files: files,
	}
	v.Builds = s.BuildCount() + s.Manifest().Builds() - v.LostBuilds
	for range s.Nodes() {
		v.Nodes++
	}
	for range s.Secrets() {
		v.Secrets++
	}
	for range s.Schedules() {
		v.Schedules++
	}
	v.Hash, err = s.Hash()
	return v, err
}

func snapshotRestore() *cobra.Command {
	var p passphrase
	var dir string
	var yes bool
	cfg := flags.Log{Level: "info", Format: "text"}
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a cluster from a snapshot",
		Long: `Restore a cluster from a snapshot. This host becomes the first node of a new
generation of the cluster. Stop all nodes first. All changes since the snapshot
was saved are lost.

If the data directory is empty, a new node is created. If it belongs to a node
of the saved cluster, that node keeps its identity, job logs and artifacts, and
its old Raft log is moved aside. Start that node first, then the others. They
set aside their Raft logs and rejoin with their files.`,
		Example: `narwhal snapshot restore narwhal.snapshot --data-dir /var/lib/narwhal --yes`,
		Args:    cobra.ExactArgs(1),
	}
	p.register(cmd)
	cmd.Flags().StringVar(&dir, "data-dir", "/var/lib/narwhal", "data `directory` of the node to restore into")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that no node of the cluster is running (required)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !yes {
			return exit.Misuse("restoring loses all changes since the snapshot, and duplicates the cluster if it is " +
				"still running; stop all nodes, then confirm with --yes")
		}
		header, state, err := openSnapshot(cmd, &p, args[0])
		if err != nil {
			return err
		}
		defer func() { _ = state.Close() }()
		keys, err := cluster.UnmarshalKeys(header.Keys)
		if err != nil {
			return err
		}
		s, rest, err := fsm.RestorePrefix(state)
		if err != nil {
			return err
		}
		saved := cluster.SavedState{Keys: keys, Index: s.Index(), Term: max(s.LastTerm(), 1),
			Removed: func(id string) bool { return s.NodeRemoved(fsm.NodeID(id)) },
			State: func(w io.Writer) error {
				// This runs while the directory is locked, and before the restore is committed.
				store, err := history.Open(dir, nil, cfg.New(os.Stderr))
				if err == nil {
					err = store.RestoreBackup(cmd.Context(), rest, s)
				}
				if err == nil {
					_, err = storage.RestoreBackup(cmd.Context(), rest, dir, cfg.New(os.Stderr))
				}
				if err == nil {
					_, err = s.WriteTo(w)
				}
				return err
			}}
		id, err := cluster.Restore(cluster.Config{DataDir: dir}, saved, cfg.New(os.Stderr))
		if errors.Is(err, cluster.ErrLocked) {
			return fmt.Errorf("%w: stop the node first", err)
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(),
			"node %s is the only voter of cluster %s, generation %d; start it with `narwhal node`\n",
			id.NodeID, id.ClusterID, id.Generation)
		return nil
	}
	return cmd
}

// openSnapshot reads the passphrase and decrypts the file at path. The caller must close the returned reader.
func openSnapshot(cmd *cobra.Command, p *passphrase, path string) (snapshot.Header, io.ReadCloser, error) {
	f, err := os.Open(path)
	if err != nil {
		return snapshot.Header{}, nil, fmt.Errorf("open snapshot: %w", err)
	}
	phrase, err := p.read(cmd, "passphrase: ")
	if err == nil {
		var header snapshot.Header
		var state io.ReadCloser
		if header, state, err = phrase.open(f); err == nil {
			return header, closeBoth{state, f}, nil
		}
		err = fmt.Errorf("%s: %w", path, err)
	}
	return snapshot.Header{}, nil, errors.Join(err, f.Close())
}

// closeBoth closes a reader and its underlying file.
type closeBoth struct {
	io.ReadCloser
	file io.Closer
}

func (c closeBoth) Close() error { return errors.Join(c.ReadCloser.Close(), c.file.Close()) }
