// Package secret encrypts the secrets used by jobs. It owns the cipher and the key, which every node derives from a
// secret that it received when joining. Package fsm stores the encrypted values, and package sched decides which
// jobs may use them.
//
// Invariant: a value encrypted for one repository and name cannot be decrypted under another. An attacker who can
// write to the replicated state but has no key therefore cannot move a secret to another repository.
package secret

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
)

// MaxValue is the size limit of a value in bytes. All secrets of a job must fit into a process's environment
// together.
const MaxValue = 32 << 10

// ErrSealed is returned when a value cannot be decrypted, because it was encrypted with another cluster's key or for
// another name, or was modified.
var ErrSealed = errors.New("cannot decrypt the secret with this cluster's key; set it again")

// Box encrypts and decrypts values. It is safe for concurrent use.
type Box struct {
	keys *atomic.Pointer[[]cipher.AEAD] // the first encrypts; all decrypt
}

// New derives the key (HKDF, RFC 5869) from a secret of at least 32 bytes that only the cluster's nodes share.
func New(shared []byte) (*Box, error) {
	b := &Box{keys: new(atomic.Pointer[[]cipher.AEAD])}
	if err := b.SetKeys(shared); err != nil {
		return nil, err
	}
	return b, nil
}

// SetKeys replaces the keys. The box encrypts with the key derived from current, and also decrypts with the keys
// derived from others.
func (b *Box) SetKeys(current []byte, others ...[]byte) error {
	var keys []cipher.AEAD
	for _, shared := range append([][]byte{current}, others...) {
		aead, err := newCipher(shared)
		if err != nil {
			return err
		}
		keys = append(keys, aead)
	}
	b.keys.Store(&keys)
	return nil
}

func newCipher(shared []byte) (cipher.AEAD, error) {
	if len(shared) < 32 {
		return nil, fmt.Errorf("derive key for secrets: %d bytes are too few", len(shared))
	}
	key, err := hkdf.Key(sha256.New, shared, nil, "narwhal secrets v1", 32)
	if err != nil {
		return nil, fmt.Errorf("derive key for secrets: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("create cipher for secrets: %w", err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, fmt.Errorf("create cipher for secrets: %w", err)
	}
	return aead, nil
}

// Seal encrypts a value (AES-256-GCM, SP 800-38D) for a repository and name. An empty repo means all repositories.
// The value's length is not hidden.
func (b *Box) Seal(repo, name, value string) ([]byte, error) {
	if len(value) > MaxValue {
		return nil, fmt.Errorf("the value has %d bytes; the limit is %d", len(value), MaxValue)
	}
	// The first byte is the format version. NewGCMWithRandomNonce prepends the nonce.
	aead := (*b.keys.Load())[0]
	return append([]byte{version}, aead.Seal(nil, nil, []byte(value), additionalData(repo, name))...), nil
}

const version = 1

// Open decrypts a value that was sealed for this repository and name.
func (b *Box) Open(repo, name string, sealed []byte) (string, error) {
	value, _, err := b.open(repo, name, sealed)
	return value, err
}

// Reseal encrypts a sealed value again with the current key. It returns nil if the value already uses that key.
func (b *Box) Reseal(repo, name string, sealed []byte) ([]byte, error) {
	value, current, err := b.open(repo, name, sealed)
	if err != nil || current {
		return nil, err
	}
	return b.Seal(repo, name, value)
}

// open also reports whether the value was sealed with the current key.
func (b *Box) open(repo, name string, sealed []byte) (value string, current bool, err error) {
	if len(sealed) == 0 || sealed[0] != version {
		return "", false, ErrSealed
	}
	for i, aead := range *b.keys.Load() {
		if plain, err := aead.Open(nil, nil, sealed[1:], additionalData(repo, name)); err == nil {
			return string(plain), i == 0, nil
		}
	}
	return "", false, ErrSealed
}

// additionalData binds a ciphertext to its repository and name. The length prefix makes the boundary between them
// unambiguous.
func additionalData(repo, name string) []byte {
	data := binary.BigEndian.AppendUint32(nil, uint32(len(repo)))
	return append(append(data, repo...), name...)
}
