// Package checkpoint encrypts the checkpoints of jobs. Package supervise packs and unpacks their contents, and package
// runner stores them.
//
// Invariant: a checkpoint enters a blob store only encrypted, with a key of its own, because steps may have written
// secrets to the workspace or to variables.
//
// Start reading at Encrypt.
package checkpoint

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
)

// Magic starts every encrypted checkpoint. It distinguishes them from the caches and artifacts in the same store.
const Magic = "narwhal checkpoint v1\n"

// ErrSecretsChanged is returned by Decrypt if the job's secrets differ from those that it had at the checkpoint. The
// old values could be in the workspace, and would not be masked in the log.
var ErrSecretsChanged = errors.New("the job's secrets have changed since it was saved")

// Encrypt copies a checkpoint of a job with the given secrets from src to dst. It returns the key for Decrypt, which
// must be kept as secret as the job's secrets.
func Encrypt(dst io.Writer, src io.Reader, secrets map[string]string) (key string, err error) {
	// Workers of earlier releases read only this kind of key. Its public half is never stored or sent.
	identity, err := age.GenerateX25519Identity() //nolint:staticcheck
	if err != nil {
		return "", fmt.Errorf("generate key: %w", err)
	}
	if _, err := io.WriteString(dst, Magic); err != nil {
		return "", err
	}
	w, err := age.Encrypt(dst, identity.Recipient())
	if err != nil {
		return "", err
	}
	if _, err := io.Copy(w, src); err != nil {
		return "", err
	}
	return identity.String() + " " + fingerprint(secrets), w.Close()
}

// Decrypt reverses Encrypt. After an error, the caller must discard the output.
func Decrypt(dst io.Writer, src io.Reader, key string, secrets map[string]string) error {
	private, saved, _ := strings.Cut(key, " ")
	identity, err := age.ParseX25519Identity(private)
	if err != nil {
		return errors.New("the key is malformed") // err could quote the key
	}
	if saved != fingerprint(secrets) {
		return ErrSecretsChanged
	}
	magic := make([]byte, len(Magic))
	if _, err := io.ReadFull(src, magic); err != nil || string(magic) != Magic {
		return errors.Join(errors.New("unknown file format"), err)
	}
	r, err := age.Decrypt(src, identity)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, r)
	return err
}

func fingerprint(secrets map[string]string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", secrets))) // fmt sorts the keys
}

// KeyName returns the name to which the encrypted key of a checkpoint is bound. digest is that of the checkpoint's blob.
func KeyName(digest string) string { return "checkpoint/" + digest }
