package node

import (
	"cmp"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/snapshot"
)

// backupEncrypter implements api.BackupEncrypter.
type backupEncrypter struct{ n *node }

func (b backupEncrypter) IsJoinToken(text string) bool {
	token := b.n.cluster.Token()
	return token != "" && subtle.ConstantTimeCompare([]byte(strings.TrimSpace(text)), []byte(token)) == 1
}

func (b backupEncrypter) Encrypt(w io.Writer, passphrase string, index uint64, state io.Reader) error {
	// The state is already fixed, so these keys decrypt it even if a key rotation is in progress.
	keys, err := cluster.ReadKeys(b.n.cfg.DataDir)
	if err != nil {
		return err
	}
	header := snapshot.Header{
		ClusterID: keys.ClusterID, Generation: keys.Generation, Index: index,
		SavedAt: time.Now().UTC(), SavedBy: b.n.cfg.Version,
	}
	if header.Keys, err = keys.Marshal(); err != nil {
		return err
	}
	verified, pipe := io.Pipe()
	var verifier errgroup.Group
	verifier.Go(func() error { return pipe.CloseWithError(checkBackup(io.TeeReader(state, pipe))) })
	err = snapshot.Write(w, passphrase, header, verified)
	_ = verified.Close() // never fails
	return cmp.Or(err, verifier.Wait())
}

// checkBackup reads a backup as a restore would. It returns an error if the backup is damaged or incomplete.
func checkBackup(r io.Reader) error {
	state, rest, err := fsm.RestorePrefix(r)
	if err != nil {
		return err
	}
	if lost := state.Manifest().LostBuilds(); lost > 0 {
		return fmt.Errorf("%d archived builds are on no reachable node", lost)
	}
	if err := history.VerifyBackup(rest, state); err != nil {
		return err
	}
	files, err := storage.VerifyBackup(rest)
	if err == nil && files != nil && files.Unreachable > 0 {
		return errors.New("some logs or artifacts are on no reachable node")
	}
	return err
}
