// Package snapshot reads and writes cluster backups (not Raft snapshots). A backup contains the replicated state and
// the cluster's keys, encrypted with a passphrase. The package owns the file format. The callers collect the state
// and keys, and package cluster restores them.
//
// Invariant: Open returns exactly what was passed to Write, or its reader fails. Every part of the file is
// authenticated with the passphrase.
//
// The file uses the age format (https://age-encryption.org/v1) with a scrypt recipient, so the `age` command can
// decrypt it too. The plaintext is a CBOR preamble with a magic string, a version and the Header, followed by the
// zstd-compressed state. Start reading at Write.
package snapshot

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"time"

	"filippo.io/age"
	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"
)

const (
	magic   = "narwhal snapshot"
	version = 1
	// maxHeader limits the header's size in bytes. Keys and certificates take a few KiB.
	maxHeader = 1 << 20
)

// workFactor is scrypt's log2(N). Each guess, and each legitimate use, costs about one second and 256 MiB. Tests
// lower it.
var workFactor = 18

// MinPassphraseLen is the minimum length of a passphrase in bytes. The file contains all of the cluster's keys and
// may be stored anywhere, so the passphrase must be hard to guess.
const MinPassphraseLen = 12

var (
	// ErrPassphrase is returned when the passphrase does not decrypt the file.
	ErrPassphrase = errors.New("wrong passphrase")
	// ErrNotSnapshot is returned when the file is not a snapshot.
	ErrNotSnapshot = errors.New("not a narwhal snapshot")
	// ErrDamaged is returned when the file is truncated or modified.
	ErrDamaged = errors.New("the snapshot is truncated or damaged; use another one")
	// ErrNewer is returned when the file has a newer format version.
	ErrNewer = errors.New("the snapshot was written by a newer narwhal; restore it with that version")
)

// Header describes a snapshot. Keys is the output of cluster.Keys.Marshal.
type Header struct {
	ClusterID  string    `cbor:"1,keyasint"`
	Generation uint64    `cbor:"2,keyasint"`
	Index      uint64    `cbor:"3,keyasint"` // last Raft log entry in the state
	SavedAt    time.Time `cbor:"4,keyasint"`
	SavedBy    string    `cbor:"5,keyasint"` // narwhal's version
	Keys       []byte    `cbor:"6,keyasint"`
}

type preamble struct {
	Mark    string `cbor:"1,keyasint"`
	Version uint   `cbor:"2,keyasint"`
	Header  []byte `cbor:"3,keyasint"`
}

// Write encrypts header and state to w. The output is a valid snapshot only if Write returns nil.
func Write(w io.Writer, passphrase string, header Header, state io.Reader) error {
	if len(passphrase) < MinPassphraseLen {
		return fmt.Errorf("write snapshot: the passphrase has %d bytes; it needs at least %d", len(passphrase), MinPassphraseLen)
	}
	recipient, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	recipient.SetWorkFactor(workFactor)
	encrypted, err := age.Encrypt(w, recipient)
	if err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := writePayload(encrypted, header, state); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := encrypted.Close(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

func writePayload(w io.Writer, header Header, state io.Reader) error {
	encoded, err := cbor.Marshal(header)
	if err != nil {
		return err
	}
	if err := cbor.NewEncoder(w).Encode(preamble{Mark: magic, Version: version, Header: encoded}); err != nil {
		return err
	}
	compressed, err := zstd.NewWriter(w)
	if err != nil {
		return err
	}
	if _, err := io.Copy(compressed, state); err != nil {
		_ = compressed.Close() // it repeats a write error
		return err
	}
	return compressed.Close()
}

// Open decrypts a snapshot and returns its header and a reader for the state. The caller must read to the end,
// because truncation is only detected there (as ErrDamaged), and then close the reader.
func Open(r io.Reader, passphrase string) (Header, io.ReadCloser, error) {
	identity, err := age.NewScryptIdentity(passphrase)
	if err != nil {
		return Header{}, nil, fmt.Errorf("open snapshot: %w", err)
	}
	identity.SetMaxWorkFactor(workFactor) // a forged file must not cost hours of work
	decrypted, err := age.Decrypt(r, identity)
	var noMatch *age.NoIdentityMatchError
	switch {
	case errors.As(err, &noMatch):
		return Header{}, nil, fmt.Errorf("open snapshot: %w", ErrPassphrase)
	case err != nil:
		return Header{}, nil, fmt.Errorf("open snapshot: %w (%w)", ErrNotSnapshot, err)
	}
	plain := bufio.NewReader(decrypted)
	if _, err := plain.Peek(1); err != nil && !errors.Is(err, io.EOF) { // the first chunk, which can be the whole file
		return Header{}, nil, fmt.Errorf("open snapshot: %w (%w)", ErrDamaged, err)
	}
	dec := cbor.NewDecoder(io.LimitReader(plain, maxHeader))
	var p preamble
	if err := dec.Decode(&p); err != nil || p.Mark != magic {
		return Header{}, nil, fmt.Errorf("open snapshot: %w", ErrNotSnapshot)
	}
	if p.Version > version {
		return Header{}, nil, fmt.Errorf("open snapshot: %w", ErrNewer)
	}
	var h Header
	if err := cbor.Unmarshal(p.Header, &h); err != nil {
		return Header{}, nil, fmt.Errorf("open snapshot: %w: invalid header: %w", ErrDamaged, err)
	}
	compressed, err := zstd.NewReader(io.MultiReader(dec.Buffered(), plain))
	if err != nil {
		return Header{}, nil, fmt.Errorf("open snapshot: %w", err)
	}
	return h, &stateReader{compressed}, nil
}

// stateReader wraps every error except io.EOF in ErrDamaged.
type stateReader struct{ decoder *zstd.Decoder }

func (r *stateReader) Read(p []byte) (int, error) {
	n, err := r.decoder.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("read snapshot: %w (%w)", ErrDamaged, err)
	}
	return n, err
}

func (r *stateReader) Close() error {
	r.decoder.Close()
	return nil
}
