// Package identity makes the cluster an OIDC issuer for its jobs. It creates and publishes the keys, signs ID tokens,
// and logs in to Vault with them. fsm.State.JobGrant decides whether a job has an identity, and its claims.
//
// Invariant: a key is published one rotation before it signs, and for longer than its last token is valid. A relying
// party with a cached or exported key set therefore accepts all tokens across one rotation.
//
// Start reading at Issuer.Token, and then at Rotate.
package identity

import (
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/settings"
)

// Errors of a cluster that cannot issue tokens.
var (
	ErrOff = errors.New("the cluster issues no ID tokens; an admin can enable them with `narwhal config set " +
		settings.OIDCIssuer + " URL`")
	ErrOldNodes = errors.New("the cluster issues no ID tokens until all nodes are upgraded")
	// ErrNoKeys lasts only until CreateKeys has noticed the setting.
	ErrNoKeys = errors.New("the leader is creating the keys for ID tokens; retry in a moment")
)

// clockSkew is how far the clock of a relying party may be behind that of the leader.
const clockSkew = time.Minute

// URL returns the issuer's URL if the cluster can issue tokens.
func URL(s *fsm.State) (string, error) {
	url, ok := settings.For(s, "").Text(settings.OIDCIssuer)
	switch {
	case !ok:
		return "", ErrOff
	case len(s.IssuerKeys()) > 0:
		return url, nil
	case s.Version() < fsm.MinStateVersion(fsm.Command{SetIssuerKeys: &fsm.SetIssuerKeys{}}):
		return "", ErrOldNodes
	}
	return "", ErrNoKeys
}

// Issuer issues the credentials that depend on a job's identity.
type Issuer struct {
	// Open decrypts a value with the cluster's key.
	Open func(repo, name string, sealed []byte) (string, error)
}

// Token returns an ID token for the current attempt of a job.
func (i Issuer) Token(s *fsm.State, b *fsm.Build, j *fsm.Job, want credential.Token) (credential.Response, error) {
	if !j.Spec.Credentials.Allows(want) {
		return credential.Response{}, errors.New(`the job has not asked for this token; add it to "id_tokens", ` +
			`or add "id-token: write" to "permissions"`)
	}

	g := s.JobGrant(b, j)
	if g.NoIDTokens != "" {
		return credential.Response{}, errors.New(g.NoIDTokens)
	}
	return i.sign(s, g, want)
}

func (i Issuer) sign(s *fsm.State, g grant.Grant, want credential.Token) (response credential.Response, err error) {
	if g.Identity == nil {
		return response, errors.New(cmp.Or(g.Refusal, g.NoIdentity, "the job has no identity"))
	}
	issuer, err := URL(s)
	if err != nil {
		return response, err
	}
	signer, err := i.signer(s.IssuerKeys()[0])
	if err != nil {
		return response, fmt.Errorf("cannot use the key for ID tokens; replace it with `narwhal oidc rotate --revoke`: %w", err)
	}
	if len(want.Audiences) == 0 {
		want.Audiences = []string{issuer}
	}
	now := time.Now()
	response.Subject = g.Identity.Subject
	response.ExpiresAt = now.Add(cmp.Or(want.Lifetime, credential.DefaultLifetime))
	response.Value, err = jwt.Signed(signer).Claims(g.Identity).Claims(jwt.Claims{
		Issuer: issuer, Audience: want.Audiences, ID: rand.Text(), IssuedAt: jwt.NewNumericDate(now),
		NotBefore: jwt.NewNumericDate(now.Add(-clockSkew)), Expiry: jwt.NewNumericDate(response.ExpiresAt),
	}).Serialize()
	return response, err
}

func (i Issuer) signer(key fsm.IssuerKey) (jose.Signer, error) {
	der, err := i.Open("", key.SealedFor(), key.Sealed)
	if err != nil {
		return nil, err
	}
	private, err := x509.ParsePKCS1PrivateKey([]byte(der))
	if err != nil {
		return nil, err
	}
	signing := jose.SigningKey{Algorithm: algorithm, Key: jose.JSONWebKey{Key: private, KeyID: key.ID}}
	return jose.NewSigner(signing, new(jose.SignerOptions).WithType("JWT"))
}
