package node

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/codepr/narwhal/bucket"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/internal/backup/destination"
	"github.com/codepr/narwhal/snapshot"
)

// backupEncrypter implements api.BackupEncrypter.
type backupEncrypter struct{ n *node }

func (b backupEncrypter) IsJoinToken(text string) bool {
	token := b.n.cluster.Token()
	return token != "" && subtle.ConstantTimeCompare([]byte(strings.TrimSpace(text)), []byte(token)) == 1
}

func (b backupEncrypter) Encrypt(w io.Writer, passphrase string, index uint64, state io.Reader) error {
	header, err := b.n.backupHeader(index)
	if err != nil {
		return err
	}
	_, err = backup.Write(w, passphrase, header, state, func(report backup.Report) error {
		if missing := report.Missing(0); missing != "" {
			return fmt.Errorf("%s are on no reachable node", missing)
		}
		return nil
	})
	return err
}

func (n *node) backupHeader(index uint64) (snapshot.Header, error) {
	return backup.NewHeader(n.cfg.DataDir, index, n.cfg.Version)
}

// runBackups saves the scheduled backups while this node is the leader. It is not one of the loops of lead, because a
// backup directory that hangs must not delay their next term.
func (n *node) runBackups(ctx context.Context) error {
	select {
	case <-n.cluster.Ready():
	case <-ctx.Done(): // the cluster failed to start
		return nil
	}
	scheduler := backup.NewScheduler(backup.SchedulerConfig{
		Node: n.cfg.Name, Watch: n.replica.Watch, Propose: n.proposer.Propose, Secrets: n.secrets,
		Header: n.backupHeader, Stream: n.streamBackup, Open: n.openBackups, Log: n.log.With("part", "backup"),
	})
	return n.cluster.WhileLeader(ctx, func(ctx context.Context, _ uint64) error {
		if err := n.awaitEpoch(ctx); err != nil {
			return err
		}
		return scheduler.Run(ctx)
	})
}

func (n *node) streamBackup(ctx context.Context, w io.Writer, state *fsm.State, withFiles bool) error {
	if _, err := state.WriteTo(w); err != nil {
		return err
	}
	if err := n.history.WriteBackup(ctx, w, state); err != nil || !withFiles {
		return err
	}
	return n.storage.WriteBackup(ctx, w, state)
}

func (n *node) openBackups(ctx context.Context) (destination.Store, error) {
	switch {
	case n.cfg.BackupDir != "":
		return backup.NodeDir(n.cfg.BackupDir, n.cfg.DataDir)
	case n.cfg.Storage.Bucket.URL != "":
		return bucket.OpenBackups(ctx, n.cfg.Storage.Bucket.URL)
	}
	return nil, errors.New("there is no place for backups; start every node with --backup-dir or --blob-bucket")
}
