// Package bootstraptoken creates and parses the token for the nodes of a cluster that does not exist yet. Unlike a join
// token, it names no CA. It holds only the cluster's first join secret; cluster/bootstrap.go has the protocol.
package bootstraptoken

import (
	"crypto/rand"
	"encoding/hex"
	"strings"
)

const (
	prefix     = "NWL1-bootstrap-"
	secretSize = 16 // bytes, as in a join token
)

// New returns a random token.
func New() string {
	secret := make([]byte, secretSize)
	_, _ = rand.Read(secret) // never returns an error
	return prefix + hex.EncodeToString(secret)
}

// Secret returns the secret of a token, or nil if text is not a valid bootstrap token.
func Secret(text string) []byte {
	digits, ok := strings.CutPrefix(strings.TrimSpace(text), prefix)
	secret, err := hex.DecodeString(digits)
	if !ok || err != nil || len(secret) != secretSize {
		return nil
	}
	return secret
}
