package cluster

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"
)

// A join token has the form "NWL1-DIGEST-SECRET". DIGEST identifies the cluster's CA, so that a joining node can
// authenticate the cluster before it sends the secret.
const (
	tokenPrefix = "NWL1"
	digestSize  = 16 // bytes of the CA certificate's SHA-256
	secretSize  = 16 // bytes
)

var tokenEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

type token struct {
	digest [digestSize]byte
	secret []byte
}

func (t token) String() string {
	return tokenPrefix + "-" + strings.ToLower(tokenEncoding.EncodeToString(t.digest[:])+"-"+tokenEncoding.EncodeToString(t.secret))
}

func parseToken(text string) (token, error) {
	parts := strings.Split(strings.TrimSpace(text), "-")
	if len(parts) != 3 || parts[0] != tokenPrefix {
		return token{}, fmt.Errorf("%w: use the token that the first node printed (%s-…-…)", ErrToken, tokenPrefix)
	}
	digest, digestErr := tokenEncoding.DecodeString(strings.ToUpper(parts[1]))
	secret, secretErr := tokenEncoding.DecodeString(strings.ToUpper(parts[2]))
	if digestErr != nil || secretErr != nil || len(digest) != digestSize || len(secret) != secretSize {
		return token{}, fmt.Errorf("%w: it is truncated or mistyped", ErrToken)
	}
	return token{digest: [digestSize]byte(digest), secret: secret}, nil
}

// caDigest returns the digest that identifies a cluster's CA in a token.
func caDigest(caDER []byte) [digestSize]byte {
	sum := sha256.Sum256(caDER)
	return [digestSize]byte(sum[:digestSize])
}
