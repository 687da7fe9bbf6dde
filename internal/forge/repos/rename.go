// Package repos implements the operations on repositories that fsm.Apply cannot do alone, because they need the
// cluster's key, randomness or the remote.
//
// Invariant: a secret is only ever decrypted under the name of the repository that it belongs to. A rename encrypts
// every value again, and the state machine switches the name and the values in one step.
//
// Start reading at Renamer.Rename.
package repos

import (
	"context"
	"errors"
	"fmt"

	"github.com/codepr/narwhal/fsm"
)

// ErrUnreadable is returned when a rename cannot decrypt one of the repository's values.
var ErrUnreadable = errors.New("cannot move an encrypted value to the new name")

// maxCommandBytes keeps each command well below the size limit of a log entry.
const maxCommandBytes = 128 << 10

// Renamer renames repositories. It works only on the leader.
type Renamer struct {
	State  func() *fsm.State
	Sealer interface {
		Seal(repo, name, value string) ([]byte, error)
	}
	Opener interface {
		Open(repo, name string, sealed []byte) (string, error)
	}
	// Proposer returns the error with which Apply rejected a command.
	Proposer interface {
		Propose(ctx context.Context, c fsm.Command) (fsm.Result, error)
	}
}

// Rename encrypts the repository's secrets and secret settings for its new name, and proposes c with them.
func (r Renamer) Rename(ctx context.Context, c fsm.RenameRepo) (fsm.Result, error) {
	values, err := r.reseal(c.From, c.To)
	if err != nil {
		return fsm.Result{}, err
	}
	for {
		n, size := 0, 0
		for ; n < len(values) && size < maxCommandBytes; n++ {
			size += len(values[n].Sealed) + 64
		}
		part := c
		part.Resealed, part.More, values = values[:n], n < len(values), values[n:]
		result, err := r.Proposer.Propose(ctx, fsm.Command{RenameRepo: &part})
		if err != nil || !part.More {
			return result, err
		}
	}
}

func (r Renamer) reseal(from, to string) (values []fsm.ResealedValue, err error) {
	if from == to {
		return nil, nil
	}
	add := func(name string, sealed []byte) {
		if r.Opener == nil {
			err = fmt.Errorf("%w: this node has no key", ErrUnreadable)
			return
		}
		plain, failure := r.Opener.Open(from, name, sealed)
		value := fsm.ResealedValue{Replaces: fsm.ResealKey(sealed, to)}
		if failure == nil {
			value.Sealed, failure = r.Sealer.Seal(to, name, plain)
		}
		if values = append(values, value); failure != nil {
			err = fmt.Errorf("%w: %s: %w", ErrUnreadable, name, failure)
		}
	}
	s := r.State()
	for secret := range s.Secrets() {
		if secret.Repo == from {
			add(secret.Name, secret.Sealed)
		}
	}
	for setting := range s.SettingsOf(from) {
		if len(setting.Sealed) > 0 {
			add(fsm.SealedSetting(setting.Name), setting.Sealed)
		}
	}
	return values, err
}
