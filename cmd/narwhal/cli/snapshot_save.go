//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/storage"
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
		if err := checkLocalKeys(ctx, &r); err != nil {
			return err
		}
		phrase, err := p.readNew(cmd)
		if err != nil {
			return err
		}
		v, size, err := saveSnapshot(ctx, &r, version, phrase, args[0], opts)
		if err != nil {
			return err
		}
		if err := opts.checkComplete(v, args[0]); err != nil {
			return err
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
	acceptLost uint
}

// incompleteSuffix is added to the name of a snapshot that lacks data, so that it does not replace a complete one.
const incompleteSuffix = ".incomplete"

// checkComplete returns an error if a snapshot must not replace the one at path.
func (o saveOptions) checkComplete(v backup.Report, path string) error {
	if missing := v.Missing(o.acceptLost); missing != "" {
		return fmt.Errorf("%s are on no reachable node; saved the rest to %s, which can be restored; "+
			"start the offline nodes and save again, or use --accept-lost-builds for builds that cannot be recovered",
			missing, path+incompleteSuffix)
	}
	if len(v.Undecryptable) > 0 {
		return fmt.Errorf("the keys on this host do not decrypt %s; saved the rest to %s; if this node has missed a key "+
			"rotation, save on another host; otherwise set or delete these values",
			v.DescribeUndecryptable(), path+incompleteSuffix)
	}
	return nil
}

func describeFiles(files *storage.BackupSummary) string {
	if files == nil {
		return "no logs or artifacts"
	}
	text := fmt.Sprintf("%d logs, artifact archives and uploads (%s)", files.Files, display.Bytes(files.Bytes))
	if files.Evicted > 0 {
		text += fmt.Sprintf("; %d more were already deleted, or have no intact copy", files.Evicted)
	}
	if files.Unsealed > 0 {
		text += fmt.Sprintf("; %d more logs were not stored yet, so only a later snapshot can have them", files.Unsealed)
	}
	return text
}

// checkLocalKeys checks that this host's node has the keys of the cluster at --addr, because the keys and the state go
// into one file.
func checkLocalKeys(ctx context.Context, r *remote) error {
	keys, err := cluster.ReadKeys(r.dataDir)
	switch {
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("no permission to read the cluster keys in %s; run the command with sudo", r.dataDir)
	case errors.Is(err, cluster.ErrNotRunning), errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("no cluster keys in %s; run the command on a node's host, and check --data-dir",
			r.dataDir)
	case err != nil:
		return err
	}
	status, err := r.client.Status(ctx)
	if err == nil && status.ClusterID != keys.ClusterID {
		err = fmt.Errorf("--data-dir %s belongs to cluster %s, but %s belongs to cluster %s; "+
			"set --addr to a node of the same cluster", r.dataDir, keys.ClusterID, r.addrs[0], status.ClusterID)
	}
	if err != nil {
		return err
	}
	return checkKeysAreCurrent(ctx, r, keys)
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
	ctx context.Context, r *remote, version, phrase, path string, opts saveOptions,
) (report backup.Report, size int64, err error) {
	index, state, err := r.client.Backup(ctx, opts.withFiles)
	if err != nil {
		return report, 0, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	header, err := backup.NewHeader(r.dataDir, index, version)
	if err != nil {
		return report, 0, err
	}
	err = backup.WriteFile(path, func(f *os.File) (suffix string, err error) {
		stream := &progress{ReadCloser: state, live: r.live, verb: "received"}
		if report, err = backup.Write(f, phrase, header, stream, nil); err != nil {
			return "", err
		}
		if opts.checkComplete(report, path) != nil {
			suffix = incompleteSuffix
		}
		size, err = f.Seek(0, io.SeekCurrent)
		return suffix, err
	})
	if err != nil {
		return report, 0, fmt.Errorf("save snapshot: %w", err)
	}
	return report, size, nil
}
