package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/atomicfile"
	"github.com/codepr/narwhal/internal/history"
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

func snapshotSave(version string) *cobra.Command {
	var r remote
	var p passphrase
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the cluster state and keys to an encrypted file",
		Long: `Save the cluster state (builds, secrets, schedules and the audit log) and the
cluster's keys to a file that is encrypted with a passphrase. Job logs,
artifacts and caches are not included.

Run this command on a node's host, because it reads the keys from the data
directory. An existing FILE is replaced only after the new snapshot is complete.`,
		Example: `narwhal snapshot save /backup/narwhal.snapshot --passphrase-file /root/passphrase`,
		Args:    cobra.ExactArgs(1),
	}
	p.register(cmd)
	return r.command(cmd, func(ctx context.Context, args []string) error {
		header, err := localHeader(ctx, &r)
		if err != nil {
			return err
		}
		header.SavedBy = version
		phrase, err := p.readNew(cmd)
		if err != nil {
			return err
		}
		header, size, err := saveSnapshot(ctx, &r, header, phrase, args[0])
		if err == nil {
			r.infof("saved cluster %s at index %d (%d bytes); keep the passphrase, which is required to restore it",
				header.ClusterID, header.Index, size)
		}
		return err
	})
}

// localHeader returns a snapshot header for the cluster of this host's node. The keys and the state go into one file,
// so it checks that the node at --addr belongs to the same cluster.
func localHeader(ctx context.Context, r *remote) (header snapshot.Header, err error) {
	keys, err := cluster.ReadKeys(r.dataDir)
	switch {
	case errors.Is(err, os.ErrPermission):
		return header, fmt.Errorf("no permission to read the cluster keys in %s; run the command with sudo", r.dataDir)
	case errors.Is(err, cluster.ErrNotRunning), errors.Is(err, os.ErrNotExist):
		return header, fmt.Errorf("no cluster keys in %s; run the command on a node's host, and check --data-dir",
			r.dataDir)
	case err != nil:
		return header, err
	}
	status, err := r.client.Status(ctx)
	if err == nil && status.ClusterID != keys.ClusterID {
		err = fmt.Errorf("--data-dir %s belongs to cluster %s, but %s belongs to cluster %s; "+
			"set --addr to a node of the same cluster", r.dataDir, keys.ClusterID, r.addrs[0], status.ClusterID)
	}
	if err != nil {
		return header, err
	}
	header.ClusterID, header.Generation = keys.ClusterID, keys.Generation
	return header, checkKeysAreCurrent(ctx, r, keys)
}

// saveSnapshot writes a snapshot to a temporary file, and renames it to path once it is complete and synced.
func saveSnapshot(
	ctx context.Context, r *remote, header snapshot.Header, phrase, path string,
) (_ snapshot.Header, size int64, err error) {
	index, state, err := r.client.Backup(ctx)
	if err != nil {
		return header, 0, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	header.Index, header.SavedAt = index, time.Now().UTC()
	// Read the keys after the state is fixed, so that they decrypt it even if a key rotation is in progress.
	keys, err := cluster.ReadKeys(r.dataDir)
	if err == nil {
		header.Keys, err = keys.Marshal()
	}
	if err != nil {
		return header, 0, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return header, 0, fmt.Errorf("save snapshot: %w", err)
	}
	err = snapshot.Write(f, phrase, header, &progress{ReadCloser: state, live: r.live, verb: "received"})
	if err == nil {
		size, err = f.Seek(0, io.SeekCurrent)
	}
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return header, 0, errors.Join(fmt.Errorf("save snapshot: %w", err), os.Remove(f.Name()))
	}
	if err := syncDirIfSupported(filepath.Dir(path)); err != nil {
		return header, 0, fmt.Errorf("save snapshot: the file may not survive a power loss: sync directory: %w", err)
	}
	return header, size, nil
}

// syncDirIfSupported syncs a directory. It ignores the errors of file systems that cannot do so, such as some
// network file systems.
func syncDirIfSupported(dir string) error {
	err := atomicfile.SyncDir(dir)
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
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
	if err != nil {
		return v, err
	}
	v = snapshotView{
		ClusterID: header.ClusterID, Generation: header.Generation, Index: header.Index, SavedAt: header.SavedAt,
		SavedBy: header.SavedBy, Builds: s.BuildCount() + s.Manifest().Builds(), Live: s.LiveBuilds(),
	}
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
