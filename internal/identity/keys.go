package identity

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
)

const (
	// algorithm is the only one that all of AWS, Google Cloud and Azure accept.
	algorithm = jose.RS256
	keyBits   = 2048

	// Overlap is how long a retired key is published. It exceeds the lifetime of a token by a margin for clocks.
	Overlap = 2 * credential.MaxLifetime
	// maxRetired keeps the key set small, however often the keys are rotated.
	maxRetired = 8
)

// ErrTooManyRotations is returned by Rotate if it would have to drop a key whose tokens may still be valid.
var ErrTooManyRotations = fmt.Errorf("the keys were rotated %d times within %s; wait, or revoke them", maxRetired, Overlap)

// Sealer encrypts a value with the cluster's key. It is implemented by secret.Box.
type Sealer interface {
	Seal(repo, name, value string) ([]byte, error)
}

// Rotate returns the command with which the next key starts to sign, and a new key becomes the next one. With revoke,
// or if there are no keys, both are new, and no other key stays published.
func Rotate(s *fsm.State, sealer Sealer, now time.Time, revoke bool) (*fsm.SetIssuerKeys, error) {
	old, c := Published(s, now), new(fsm.SetIssuerKeys)
	if len(old) > 0 {
		c.Was = old[0].ID
	}
	var retired []fsm.IssuerKey
	if len(old) > 0 && !revoke {
		if len(old)-2 >= maxRetired {
			return nil, ErrTooManyRotations
		}
		old[0].Sealed, old[0].RetiredAt, old[1].Sealed = nil, now, nil
		c.Keys, retired = []fsm.IssuerKey{old[1]}, slices.Concat(old[:1], old[2:])
	}
	for len(c.Keys) < 2 {
		key, err := newKey(sealer, now)
		if err != nil {
			return nil, fmt.Errorf("create a key for ID tokens: %w", err)
		}
		c.Keys = append(c.Keys, key)
	}
	c.Keys = append(c.Keys, retired...)
	return c, nil
}

// Published returns a copy of the state's IssuerKeys without those that were retired more than Overlap ago.
func Published(s *fsm.State, now time.Time) []fsm.IssuerKey {
	return slices.DeleteFunc(slices.Clone(s.IssuerKeys()), func(k fsm.IssuerKey) bool {
		return !k.RetiredAt.IsZero() && now.Sub(k.RetiredAt) > Overlap
	})
}

func newKey(sealer Sealer, now time.Time) (key fsm.IssuerKey, err error) {
	private, err := rsa.GenerateKey(rand.Reader, keyBits)
	if err != nil {
		return key, err
	}
	thumbprint, err := (&jose.JSONWebKey{Key: private.Public()}).Thumbprint(crypto.SHA256)
	if err != nil {
		return key, err
	}
	key = fsm.IssuerKey{ID: base64.RawURLEncoding.EncodeToString(thumbprint), CreatedAt: now}
	if key.Public, err = x509.MarshalPKIXPublicKey(private.Public()); err != nil {
		return key, err
	}
	key.Sealed, err = sealer.Seal("", key.SealedFor(), string(x509.MarshalPKCS1PrivateKey(private)))
	return key, err
}

// CreateKeys is a loop of the leader. It creates the first keys when the cluster becomes an issuer.
func CreateKeys(
	ctx context.Context, sealer Sealer, watch func() (*fsm.State, <-chan struct{}),
	propose func(context.Context, fsm.Command) (fsm.Result, error),
) error {
	for {
		s, changed := watch()
		if _, err := URL(s); errors.Is(err, ErrNoKeys) {
			c, err := Rotate(s, sealer, time.Now().UTC(), false)
			if err != nil {
				return err
			}
			// A proposal fails only if this node loses its leadership. The next leader then creates the keys.
			_, _ = propose(ctx, fsm.Command{SetIssuerKeys: c})
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
