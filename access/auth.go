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
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// TokenPrefix is what every API token begins with.
	TokenPrefix = "nwa_"
	minSecret   = 16 // bytes
	tokenBytes  = 32
)

// What a request is refused with.
var (
	// ErrNothing is returned when a request shows neither a token nor a session that is
	// still good.
	ErrNoCredentials = errors.New("it shows no token")
	// ErrUnknown is returned when the token is not good, or not any more.
	ErrInvalidToken = errors.New("its token is not good")
)

// Grants finds what a token may do, by its SHA-256 or by the first 8 bytes of it, which
// are a grant's ID. There is no error where there is none: the grant is nil. An error
// says that it can't be known now.
type TokenLookup func(ctx context.Context, digest []byte) (*fsm.Grant, error)

// Auth knows callers by what they show. All nodes are given the same secret, so each
// takes the cluster's own token and the sessions of the others; sign-in codes are this
// node's own.
type Auth struct {
	token      string
	digest     [sha256.Size]byte // of token
	secret     []byte            // that tokens are made of
	sessionKey []byte            // key that signs sessions
	now        func() time.Time

	mu    sync.Mutex
	codes map[[sha256.Size]byte]time.Time // digest of a code that has not been used, and when it expires
}

// NewAuth makes an Auth of the cluster's API secret (16 bytes or more); now is the clock
// of tokens, sessions and codes.
func NewAuth(secret []byte, now func() time.Time) (*Auth, error) {
	if len(secret) < minSecret {
		return nil, errors.New("the cluster's API secret is too short")
	}
	token := TokenPrefix + base64.RawURLEncoding.EncodeToString(derive(secret, "api-token v1"))
	return &Auth{
		token: token, digest: sha256.Sum256([]byte(token)), secret: derive(secret, "api-grants v1"), sessionKey: derive(secret, "api-session v2"), now: now,
		codes: make(map[[sha256.Size]byte]time.Time),
	}, nil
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

// Token is the cluster's own API token, the first admin's. It is a secret.
func (a *Auth) Token() string { return a.token }

// NewToken makes a token for a grant, and the digest that the state keeps of it. It is the
// same one for the same caller and key: who got no answer sends the request again, and
// nothing that opens a door has to be kept for that.
func (a *Auth) NewToken(caller Caller, key string) (token string, digest []byte) {
	secret := make([]byte, tokenBytes)
	if key == "" {
		_, _ = rand.Read(secret) // never fails: it ends the process instead
	} else {
		secret = derive(a.secret, caller.Grant, key)
	}
	token = TokenPrefix + base64.RawURLEncoding.EncodeToString(secret)
	sum := sha256.Sum256([]byte(token))
	return token, sum[:]
}

// Caller says who a request is from, that is for what needs so much. The error is
// ErrNothing, ErrUnknown, or that of find.
func (a *Auth) Caller(r *http.Request, n Requirement, find TokenLookup) (Caller, error) {
	if credential, ok := Bearer(r); ok {
		return a.ByToken(r.Context(), credential, find)
	}
	if user, password, ok := r.BasicAuth(); ok && n.Password {
		return a.ByToken(r.Context(), cmp.Or(password, user), find)
	}
	if n.Ticket && r.URL.Query().Has(TicketParam) {
		return a.byTicket(r, find)
	}
	return a.bySession(r, find)
}

// ByToken says whose a token is.
func (a *Auth) ByToken(ctx context.Context, credential string, find TokenLookup) (Caller, error) {
	digest := sha256.Sum256([]byte(credential)) // equal lengths, so that the comparison tells nothing
	if subtle.ConstantTimeCompare(digest[:], a.digest[:]) == 1 {
		return admin(), nil
	}
	if !strings.HasPrefix(credential, TokenPrefix) {
		return Caller{}, ErrInvalidToken
	}
	return a.callerForDigest(ctx, digest[:], find)
}

// admin is who holds the cluster's own token.
func admin() Caller { return Caller{Name: fsm.ByAdmin, Role: fsm.RoleAdmin} }

func (a *Auth) callerForDigest(ctx context.Context, digest []byte, find TokenLookup) (Caller, error) {
	g, err := find(ctx, digest)
	switch {
	case err != nil:
		return Caller{}, err
	case g == nil || g.Expired(a.now()):
		return Caller{}, ErrInvalidToken
	}
	return Caller{Name: g.Name, Role: g.Role, Grant: g.ID(), Scope: g.Repos}, nil
}

// Bearer is the token that a request shows.
func Bearer(r *http.Request) (string, bool) {
	scheme, credential, ok := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(credential), ok && strings.EqualFold(scheme, "Bearer")
}
