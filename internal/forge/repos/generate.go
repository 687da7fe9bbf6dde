package repos

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"fmt"

	"golang.org/x/crypto/ssh"
)

// NewDeployKey returns a new Ed25519 private key in the format of OpenSSH.
func NewDeployKey() (string, error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return "", fmt.Errorf("generate deploy key: %w", err)
	}
	block, err := ssh.MarshalPrivateKey(key, "narwhal")
	if err != nil {
		return "", fmt.Errorf("encode deploy key: %w", err)
	}
	return string(pem.EncodeToMemory(block)), nil
}

// NewWebhookSecret returns a random secret of at least 128 bits.
func NewWebhookSecret() string { return rand.Text() }
