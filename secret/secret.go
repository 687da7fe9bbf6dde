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
)

// MaxValue is the size limit of a value in bytes. All secrets of a job must fit into a process's environment
// together.
const MaxValue = 32 << 10

// ErrSealed is returned when a value cannot be decrypted, because it was encrypted with another cluster's key or for
// another name, or was modified.
var ErrSealed = errors.New("cannot decrypt the secret with this cluster's key; set it again")

// Box encrypts and decrypts values. It is safe for concurrent use.
type Box struct{ aead cipher.AEAD }

// New derives the key (HKDF, RFC 5869) from a secret of at least 32 bytes that only the cluster's nodes share.
func New(shared []byte) (*Box, error) {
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
	return &Box{aead}, nil
}

// Seal encrypts a value (AES-256-GCM, SP 800-38D) for a repository and name. An empty repo means all repositories.
// The value's length is not hidden.
func (b *Box) Seal(repo, name, value string) ([]byte, error) {
	if len(value) > MaxValue {
		return nil, fmt.Errorf("the value has %d bytes; the limit is %d", len(value), MaxValue)
	}
	// The first byte is the format version. NewGCMWithRandomNonce prepends the nonce.
	return append([]byte{version}, b.aead.Seal(nil, nil, []byte(value), additionalData(repo, name))...), nil
}

const version = 1

// Open decrypts a value that was sealed for this repository and name.
func (b *Box) Open(repo, name string, sealed []byte) (string, error) {
	if len(sealed) == 0 || sealed[0] != version {
		return "", ErrSealed
	}
	value, err := b.aead.Open(nil, nil, sealed[1:], additionalData(repo, name))
	if err != nil {
		return "", ErrSealed
	}
	return string(value), nil
}

// additionalData binds a ciphertext to its repository and name. The length prefix makes the boundary between them
// unambiguous.
func additionalData(repo, name string) []byte {
	data := binary.BigEndian.AppendUint32(nil, uint32(len(repo)))
	return append(append(data, repo...), name...)
}
