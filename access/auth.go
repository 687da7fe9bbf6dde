package access

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// TokenPrefix is the prefix of every API token.
	TokenPrefix = "nwa_"
	minSecret   = 16 // bytes
	tokenBytes  = 32
)

// Authentication errors.
var (
	// ErrNoCredentials is returned when a request has neither a token nor a valid session.
	ErrNoCredentials = errors.New("the request has no token")
	// ErrInvalidToken is returned when a token is unknown, revoked or expired.
	ErrInvalidToken = errors.New("the token is invalid")
)

// TokenLookup finds an API token or a person's session by its SHA-256 digest, or by the first 8 bytes, which are its ID.
// It returns nil and no error if there is no such token. An error means that the lookup is currently impossible.
type TokenLookup func(ctx context.Context, digest []byte) (*fsm.APIToken, error)

// Auth authenticates requests. All nodes share one secret, so each accepts the cluster's admin token and the
// sessions created by other nodes. Sign-in codes are valid only on the node that created them.
type Auth struct {
	// Generation, if not nil, returns the cluster's generation, which a restore or a recovery raises. Sessions of
	// earlier generations are invalid. Set it before the first request.
	Generation func() uint64

	keys atomic.Pointer[[]authKeys] // the first issues credentials; all verify them
	now  func() time.Time

	mu    sync.Mutex
	codes map[[sha256.Size]byte]time.Time // expiry of each unused code, by digest
}

// authKeys holds the values that derive from one API secret.
type authKeys struct {
	token      string
	digest     [sha256.Size]byte // of token
	secret     []byte            // key from which tokens are derived
	sessionKey []byte            // signs sessions, tickets and passes
}

// NewAuth returns an Auth for the cluster's API secret, which must have at least 16 bytes. now is the clock for the
// expiry of tokens, sessions and codes.
func NewAuth(secret []byte, now func() time.Time) (*Auth, error) {
	a := &Auth{now: now, codes: make(map[[sha256.Size]byte]time.Time)}
	if err := a.SetSecrets(secret); err != nil {
		return nil, err
	}
	return a, nil
}

// SetSecrets replaces the API secret. The admin tokens, sessions and tickets of the other secrets are accepted too,
// which a key rotation needs until all nodes have switched. Created API tokens do not depend on the secret.
func (a *Auth) SetSecrets(current []byte, others ...[]byte) error {
	var keys []authKeys
	for _, secret := range append([][]byte{current}, others...) {
		if len(secret) < minSecret {
			return errors.New("the cluster's API secret is too short")
		}
		token := TokenPrefix + base64.RawURLEncoding.EncodeToString(derive(secret, "api-token v1"))
		keys = append(keys, authKeys{
			token: token, digest: sha256.Sum256([]byte(token)), secret: derive(secret, "api-grants v1"),
			sessionKey: derive(secret, "api-session v2"),
		})
	}
	a.keys.Store(&keys)
	return nil
}

func (a *Auth) current() authKeys { return (*a.keys.Load())[0] }

// sign returns the signature of a session, ticket or pass.
func (a *Auth) sign(parts ...string) []byte { return derive(a.current().sessionKey, parts...) }

// validSignature reports whether signature is the result of sign with any accepted secret.
func (a *Auth) validSignature(signature []byte, parts ...string) bool {
	return slices.ContainsFunc(*a.keys.Load(), func(k authKeys) bool {
		return hmac.Equal(signature, derive(k.sessionKey, parts...))
	})
}

func derive(secret []byte, parts ...string) []byte {
	mac := hmac.New(sha256.New, secret)
	for i, part := range parts {
		if i > 0 {
			mac.Write([]byte{0})
		}
		mac.Write([]byte(part))
	}
	return mac.Sum(nil)
}

// Token returns the cluster's built-in admin token. It is a secret.
func (a *Auth) Token() string { return a.current().token }

// NewToken creates an API token and returns it with the digest to store in the state. The same caller and non-empty
// idempotency key always yield the same token, so a client can retry after a lost response, and the server never has
// to store the token itself.
func (a *Auth) NewToken(caller Caller, key string) (token string, digest []byte) {
	secret := make([]byte, tokenBytes)
	if key == "" {
		_, _ = rand.Read(secret) // never returns an error; it crashes the process instead
	} else {
		secret = derive(a.current().secret, caller.Grant, key)
	}
	token = TokenPrefix + base64.RawURLEncoding.EncodeToString(secret)
	sum := sha256.Sum256([]byte(token))
	return token, sum[:]
}

// Caller authenticates a request against a route's requirements. It returns ErrNoCredentials, ErrInvalidToken or
// an error from find.
func (a *Auth) Caller(r *http.Request, required Requirement, find TokenLookup) (Caller, error) {
	c, err := a.identify(r, required, find)
	return c.For(required), err
}

func (a *Auth) identify(r *http.Request, required Requirement, find TokenLookup) (Caller, error) {
	if credential, ok := Bearer(r); ok {
		return a.ByToken(r.Context(), credential, find)
	}
	if user, password, ok := r.BasicAuth(); ok && required.Password {
		return a.ByToken(r.Context(), cmp.Or(password, user), find)
	}
	if required.Ticket && r.URL.Query().Has(TicketParam) {
		return a.byTicket(r, find)
	}
	return a.bySession(r, find)
}

// ByToken authenticates a token.
func (a *Auth) ByToken(ctx context.Context, credential string, find TokenLookup) (Caller, error) {
	digest := sha256.Sum256([]byte(credential)) // equal lengths keep the comparison constant-time
	for _, k := range *a.keys.Load() {
		if subtle.ConstantTimeCompare(digest[:], k.digest[:]) == 1 {
			return admin(), nil
		}
	}
	if !strings.HasPrefix(credential, TokenPrefix) {
		return Caller{}, ErrInvalidToken
	}
	return a.callerForDigest(ctx, digest[:], find)
}

// admin returns the caller that holds the cluster's built-in token.
func admin() Caller { return Caller{Name: fsm.ByAdmin, Role: fsm.RoleAdmin} }

func (a *Auth) callerForDigest(ctx context.Context, digest []byte, find TokenLookup) (Caller, error) {
	token, err := find(ctx, digest)
	switch {
	case err != nil:
		return Caller{}, err
	case token == nil || token.Expired(a.now()):
		return Caller{}, ErrInvalidToken
	}
	c := Caller{Name: token.Name, Role: token.Role, Grant: token.ID(), Scope: token.Repos}
	if h := token.Holder; h != nil {
		c.PersonID, c.Groups, c.Roles = h.ID, h.Groups, h.Roles
	}
	return c, nil
}

// Bearer returns a request's bearer token.
func Bearer(r *http.Request) (string, bool) {
	scheme, credential, ok := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(credential), ok && strings.EqualFold(scheme, "Bearer")
}
