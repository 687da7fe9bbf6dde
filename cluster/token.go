package cluster

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/lib/bootstraptoken"
)

// A join token has the form "NWL1-DIGEST-SECRET". DIGEST identifies the cluster's CA, so that a joining node can
// authenticate the cluster before it sends the secret. After a key rotation, the token ends with "-CLUSTER", the start
// of the cluster ID, so that a node with the old CA can tell it from the token of another cluster.
const (
	tokenPrefix = "NWL1"
	digestSize  = 16 // bytes of the CA certificate's SHA-256
	secretSize  = 16 // bytes
	tagSize     = 8  // characters of the cluster ID
)

var tokenEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

type token struct {
	digest  [digestSize]byte
	secret  []byte
	cluster string // empty if the keys were never rotated
}

func clusterTag(clusterID string) string { return clusterID[:min(len(clusterID), tagSize)] }

// fingerprint returns the KeySet.Fingerprint of the token's keys.
func (t token) fingerprint() string { return hex.EncodeToString(t.digest[:]) }

func (t token) String() string {
	text := tokenEncoding.EncodeToString(t.digest[:]) + "-" + tokenEncoding.EncodeToString(t.secret)
	if t.cluster != "" {
		text += "-" + t.cluster
	}
	return tokenPrefix + "-" + strings.ToLower(text)
}

// validateToken returns ErrToken unless text is a join token or a bootstrap token.
func validateToken(text string) error {
	if bootstraptoken.Secret(text) != nil {
		return nil
	}

	_, err := parseToken(text)
	return err
}

func parseToken(text string) (token, error) {
	parts := strings.Split(strings.TrimSpace(text), "-")
	var cluster string
	if len(parts) == 4 && len(parts[3]) == tagSize {
		parts, cluster = parts[:3], strings.ToLower(parts[3])
	}
	if len(parts) != 3 || parts[0] != tokenPrefix {
		return token{}, fmt.Errorf("%w: use the token that the first node printed (%s-…-…)", ErrToken, tokenPrefix)
	}
	digest, digestErr := tokenEncoding.DecodeString(strings.ToUpper(parts[1]))
	secret, secretErr := tokenEncoding.DecodeString(strings.ToUpper(parts[2]))
	if digestErr != nil || secretErr != nil || len(digest) != digestSize || len(secret) != secretSize {
		return token{}, fmt.Errorf("%w: it is truncated or mistyped", ErrToken)
	}
	return token{digest: [digestSize]byte(digest), secret: secret, cluster: cluster}, nil
}

// caDigest returns the digest that identifies a cluster's CA in a token.
func caDigest(caDER []byte) [digestSize]byte {
	sum := sha256.Sum256(caDER)
	return [digestSize]byte(sum[:digestSize])
}
