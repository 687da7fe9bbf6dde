//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/snapshot"
)

func snapshotSave(version string) *cobra.Command {
	var r remote
	var p passphrase
	var opts saveOptions
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the cluster state and keys to an encrypted file",
		Long: `Save the cluster state (builds, secrets, schedules and the audit log) and the
cluster's keys to a file that is encrypted with a passphrase. With --with-files,
the logs and artifacts of finished jobs are included, and so is the source that
"narwhal push" uploaded. Caches never are.

Run this command on a node's host, because it reads the keys from the data
directory. An existing FILE is replaced only after the new snapshot is verified.`,
		Example: `narwhal snapshot save /backup/narwhal.snapshot --passphrase-file /root/passphrase`,
		Args:    cobra.ExactArgs(1),
	}
	p.register(cmd)
	cmd.Flags().BoolVar(&opts.withFiles, "with-files", false, "include logs, artifacts and pushed source")
	cmd.Flags().UintVar(&opts.acceptLost, "accept-lost-builds", 0,
		"treat the snapshot as complete if at most this many archived builds are on no node")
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
		v, size, err := saveSnapshot(ctx, &r, header, phrase, args[0], opts)
		if err != nil {
			return err
		}
		if missing := opts.missing(v); missing != "" {
			return fmt.Errorf("%s are on no reachable node; saved the rest to %s, which can be restored; "+
				"start the offline nodes and save again, or use --accept-lost-builds for builds that cannot be recovered",
				missing, args[0]+incompleteSuffix)
		}
		r.infof("saved cluster %s at index %d (%d bytes); keep the passphrase, which is required to restore it",
			v.ClusterID, v.Index, size)
		if opts.withFiles && v.Files == nil {
			return errors.New("the snapshot has no logs or artifacts, because the leader's version cannot send them; upgrade it")
		}
		if opts.withFiles {
			r.infof("files: %s", describeFiles(v.Files))
		}
		return nil
	})
}

// saveOptions holds the flags of `narwhal snapshot save`.
type saveOptions struct {
	withFiles  bool
	acceptLost uint // a number of builds, so that a further loss is still reported
}

// missing is like snapshotView.missing, but omits lost builds that the operator has accepted.
func (o saveOptions) missing(v snapshotView) string {
	if uint(v.LostBuilds) <= o.acceptLost {
		v.LostBuilds = 0
	}
	return v.missing()
}

// incompleteSuffix is added to the name of a snapshot that lacks data, so that it does not replace a complete one.
const incompleteSuffix = ".incomplete"

func describeFiles(files *storage.BackupSummary) string {
	if files == nil {
		return "no logs or artifacts"
	}
	text := fmt.Sprintf("%d logs, artifact archives and uploads (%s)", files.Files, mebibytes(files.Bytes))
	if files.Evicted > 0 {
		text += fmt.Sprintf("; %d more were already deleted", files.Evicted)
	}
	return text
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

// checkKeysAreCurrent returns an error if the local node has missed a key rotation, so that a backup with its keys
// could not be decrypted.
func checkKeysAreCurrent(ctx context.Context, r *remote, local cluster.Keys) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	keys, err := r.client.Keys(ctx)
	// A backup must also work without a leader, or with one that predates key rotation, so err is not returned.
	if last := keys.Rotation; err == nil && last != nil && last.Phase == fsm.RotationFinished &&
		!local.Knows(last.Fingerprint) {
		return fmt.Errorf("the node in %s has missed a key rotation; run the command on the host of a running node",
			r.dataDir)
	}
	return nil
}

// saveSnapshot writes a snapshot to a temporary file, and renames it to path once it is verified and synced.
func saveSnapshot(
	ctx context.Context, r *remote, header snapshot.Header, phrase, path string, opts saveOptions,
) (v snapshotView, size int64, err error) {
	index, state, err := r.client.Backup(ctx, opts.withFiles)
	if err != nil {
		return v, 0, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	header.Index, header.SavedAt = index, time.Now().UTC()
	// Read the keys after the state is fixed, so that they decrypt it even if a key rotation is in progress.
	keys, err := cluster.ReadKeys(r.dataDir)
	if err == nil {
		header.Keys, err = keys.Marshal()
	}
	if err != nil {
		return v, 0, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return v, 0, fmt.Errorf("save snapshot: %w", err)
	}
	v, err = writeVerified(f, phrase, header, &progress{ReadCloser: state, live: r.live, verb: "received"})
	if err == nil {
		size, err = f.Seek(0, io.SeekCurrent)
	}
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if opts.missing(v) != "" {
		path += incompleteSuffix
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return v, 0, errors.Join(fmt.Errorf("save snapshot: %w", err), os.Remove(f.Name()))
	}
	if err := syncDirIfSupported(filepath.Dir(path)); err != nil {
		return v, 0, fmt.Errorf("save snapshot: the file may not survive a power loss: sync directory: %w", err)
	}
	return v, size, nil
}

// writeVerified encrypts a backup to w, and reads it at the same time as a restore would.
func writeVerified(w io.Writer, phrase string, header snapshot.Header, backup io.Reader) (snapshotView, error) {
	pr, pw := io.Pipe()
	var writer errgroup.Group
	writer.Go(func() error {
		err := snapshot.Write(w, phrase, header, pr)
		return errors.Join(err, pr.CloseWithError(err))
	})
	v, err := inspectSnapshot(header, io.TeeReader(backup, pw))
	_ = pw.CloseWithError(err) // never fails
	return v, cmp.Or(writer.Wait(), err)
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
