package apitest

import (
	"cmp"
	"fmt"
	"io"
)

// JoinToken is the join token of every World.
const JoinToken = "the-join-token"

// backups implements api.BackupEncrypter without encryption. It writes the passphrase and the index on one line, and
// then the snapshot.
type backups struct{ n *Node }

func (backups) IsJoinToken(text string) bool { return text == JoinToken }

func (b backups) Encrypt(w io.Writer, passphrase string, index uint64, snapshot io.Reader) error {
	if _, err := fmt.Fprintln(w, passphrase, index); err != nil {
		return err
	}
	_, err := io.Copy(w, snapshot)
	return cmp.Or(err, b.n.BackupErr)
}
