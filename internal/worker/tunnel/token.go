package tunnel

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"strings"
)

// A worker token has the form "NWW1-PIN-SECRET". PIN identifies the cluster's gateway key, so that a worker can
// authenticate the cluster before it sends the secret.
const (
	tokenPrefix = "NWW1"
	secretSize  = 32 // bytes
)

var tokenEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

// Token is a parsed worker token.
type Token struct {
	Pin    string
	Secret []byte
}

// NewToken returns the text of a new token for the cluster with the given API secret, and the digest that the state
// stores.
func NewToken(apiSecret []byte) (text string, digest []byte) {
	t := Token{Pin: NewKey(apiSecret).Pin(), Secret: make([]byte, secretSize)}
	_, _ = rand.Read(t.Secret) // never returns an error
	return t.Text(), t.Digest()
}

// Text returns the token in the form that ParseToken reads.
func (t Token) Text() string { return tokenPrefix + "-" + t.Pin + "-" + encode(t.Secret) }

// ParseToken parses the text of a token. Its error does not contain the text.
func ParseToken(text string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(text), "-")
	switch {
	case parts[0] == "NWL1":
		return Token{}, errors.New("this is the join token of nodes, which a worker must not have; " +
			"create a worker token with `narwhal workers token add`")
	case parts[0] != tokenPrefix:
		return Token{}, errors.New("this is not a worker token (" + tokenPrefix + "-…-…); " +
			"create one with `narwhal workers token add`")
	case len(parts) == 3:
		pin, pinErr := tokenEncoding.DecodeString(strings.ToUpper(parts[1]))
		secret, secretErr := tokenEncoding.DecodeString(strings.ToUpper(parts[2]))
		if pinErr == nil && secretErr == nil && len(pin) == pinSize && len(secret) == secretSize {
			return Token{Pin: encode(pin), Secret: secret}, nil
		}
	}
	return Token{}, errors.New("the worker token is truncated or mistyped; copy it again")
}

// Digest returns the token's fsm.WorkerToken.Digest.
func (t Token) Digest() []byte {
	sum := sha256.Sum256(t.Secret)
	return sum[:]
}

// ID returns the token's fsm.WorkerToken.ID.
func (t Token) ID() string { return hex.EncodeToString(t.Digest()[:8]) }

func encode(data []byte) string { return strings.ToLower(tokenEncoding.EncodeToString(data)) }
