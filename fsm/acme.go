package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// ACMELockTTL is how long an ACME lock lasts unless its owner renews it.
const ACMELockTTL = time.Minute

const (
	maxACMEFiles   = 1000
	maxACMEKeyLen  = 1024
	maxACMEFileLen = 64 << 10 // bytes
)

// SealedInACME is the kind of the values in the ACME storage.
const SealedInACME SealedKind = "acme"

// ErrACMELocked is returned when another owner holds an ACME lock.
var ErrACMELocked = errors.New("another node holds the lock")

// ACMEFile is an account, a certificate, a private key or a pending challenge of the ACME client. As a command, it
// stores the file. If Sealed is empty, the command deletes the file, or all files below that directory.
type ACMEFile struct {
	Key    string    `json:"key"` // a path with slashes
	Sealed []byte    `json:"sealed,omitempty"`
	At     time.Time `json:"at,omitzero"` // set by Apply
}

// SealedFor returns the name to which the ciphertext is bound. It is not a valid name of a secret.
func (f ACMEFile) SealedFor() string { return "acme:" + f.Key }

// LockACME acquires, renews or releases a lock. It fails with ErrACMELocked if another owner holds the lock.
type LockACME struct {
	Name    string `json:"name"`
	Owner   string `json:"owner"`
	Release bool   `json:"release,omitempty"`
}

type acmeLock struct {
	Owner   string    `json:"owner"`
	Renewed time.Time `json:"renewed"` // on the leader's clock
}

// expired also reports true if the lock was renewed by a leader whose clock was far ahead.
func (l acmeLock) expired(now time.Time) bool { return now.Sub(l.Renewed).Abs() > ACMELockTTL }

// acmeState is the ACME client's storage. It is small and seldom changes, so each change copies it. A nil pointer is
// the empty storage.
type acmeState struct {
	Files map[string]ACMEFile `json:"files,omitempty"` // by key
	Locks map[string]acmeLock `json:"locks,omitempty"` // by name
}

func (a *acmeState) clone() *acmeState {
	next := &acmeState{Files: make(map[string]ACMEFile), Locks: make(map[string]acmeLock)}
	if a != nil {
		maps.Copy(next.Files, a.Files)
		maps.Copy(next.Locks, a.Locks)
	}
	return next
}

// ACMEFiles returns the file with the given key and the files below it, ordered by key. The key "" selects all files.
func (s *State) ACMEFiles(key string) (files []ACMEFile) {
	if s.acme == nil {
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(s.acme.Files)) {
		if key == "" || k == key || strings.HasPrefix(k, key+"/") {
			files = append(files, s.acme.Files[k])
		}
	}
	return files
}

// ACMELockedByOther reports whether c would fail with ErrACMELocked at the given time.
func (s *State) ACMELockedByOther(c *LockACME, now time.Time) bool {
	if s.acme == nil {
		return false
	}
	lock, ok := s.acme.Locks[c.Name]
	return ok && lock.Owner != c.Owner && !lock.expired(now)
}

func (tx *txn) setACMEFile(c *ACMEFile) error {
	switch {
	case tx.version < stateversion.Trust:
		return fmt.Errorf("%w: ACME requires state version %d", ErrInvalid, stateversion.Trust)
	case c.Key == "" || len(c.Key) > maxACMEKeyLen || len(c.Sealed) > maxACMEFileLen:
		return fmt.Errorf("%w: the key or the size of an ACME file is invalid", ErrInvalid)
	}
	next := tx.acme.clone()
	if len(c.Sealed) > 0 {
		next.Files[c.Key] = ACMEFile{Key: c.Key, Sealed: c.Sealed, At: tx.now}
	} else {
		for _, f := range tx.ACMEFiles(c.Key) {
			delete(next.Files, f.Key)
		}
	}
	if len(next.Files) > maxACMEFiles {
		return fmt.Errorf("%w: the ACME storage is limited to %d files", ErrInvalid, maxACMEFiles)
	}
	tx.acme = next
	return nil
}

// lockACME uses the proposer's clock, because the state's time can stand still before state version 12.
func (tx *txn) lockACME(c *LockACME) error {
	switch {
	case tx.version < stateversion.Trust:
		return fmt.Errorf("%w: ACME requires state version %d", ErrInvalid, stateversion.Trust)
	case c.Name == "" || c.Owner == "" || len(c.Name)+len(c.Owner) > maxACMEKeyLen:
		return fmt.Errorf("%w: an ACME lock requires a name and an owner", ErrInvalid)
	case tx.ACMELockedByOther(c, tx.at):
		return ErrACMELocked
	}
	next := tx.acme.clone()
	maps.DeleteFunc(next.Locks, func(name string, l acmeLock) bool { return name == c.Name || l.expired(tx.at) })
	if !c.Release {
		next.Locks[c.Name] = acmeLock{Owner: c.Owner, Renewed: tx.at}
	}
	tx.acme = next
	return nil
}

func (tx *txn) resealACME(c *Reseal) {
	if tx.acme == nil {
		return
	}
	if f, ok := tx.acme.Files[c.Name]; ok && bytes.Equal(f.Sealed, c.Was) {
		f.Sealed, tx.acme = c.Sealed, tx.acme.clone()
		tx.acme.Files[c.Name] = f
	}
}
