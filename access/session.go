package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	sessionCookie = "narwhal_session"
	sessionTTL    = 7 * 24 * time.Hour
	codeTTL       = 10 * time.Minute
	maxCodes      = 100
)

// bySession authenticates a request by its session cookie. An expired session, or one whose token is no longer
// valid, counts as no credentials, because browsers keep sending the cookie for days.
func (a *Auth) bySession(r *http.Request, find TokenLookup) (Caller, error) {
	cookie, err := r.Cookie(sessionCookie)
	if err != nil {
		return Caller{}, ErrNoCredentials
	}
	payload, credential, ok := strings.Cut(cookie.Value, ".")
	signature, err := base64.RawURLEncoding.DecodeString(credential)
	if !ok || err != nil || !a.validSignature(signature, payload) {
		return Caller{}, ErrNoCredentials
	}
	parts := strings.SplitN(payload, "-", 3)
	unix, err := strconv.ParseInt(parts[0], 10, 64)
	if err != nil || len(parts) != 3 || !a.now().Before(time.Unix(unix, 0)) || !strings.HasSuffix(parts[2], a.sessionSuffix()) {
		return Caller{}, ErrNoCredentials
	}
	c := admin()
	if parts[1] != "" {
		id, err := hex.DecodeString(parts[1])
		if err != nil {
			return Caller{}, ErrNoCredentials
		}
		c, err = a.callerForDigest(r.Context(), id, find)
		if errors.Is(err, ErrInvalidToken) {
			return Caller{}, ErrNoCredentials
		}
		if err != nil {
			return Caller{}, err
		}
	}
	c.Session = true
	return c, nil
}

// NewSession returns the session cookie for a caller who has signed in. It contains the expiry time, the token ID, a
// random part and a signature over all three. With SameSite=Lax, browsers send it when following a link from another
// site, such as a forge's commit status, but not with requests that another site's page makes. The API additionally
// checks writes.
func (a *Auth) NewSession(c Caller, secure bool) *http.Cookie {
	return a.SessionCookie(c.Grant, sessionTTL, secure)
}

// SessionCookie is like NewSession, for the ID of a token or of a person's session, and with the given lifetime.
func (a *Auth) SessionCookie(id string, lifetime time.Duration, secure bool) *http.Cookie {
	payload := strconv.FormatInt(a.now().Add(lifetime).Unix(), 10) + "-" + id + "-" + rand.Text() + a.sessionSuffix()
	return &http.Cookie{
		Name: sessionCookie, Value: payload + "." + base64.RawURLEncoding.EncodeToString(a.sign(payload)),
		Path: "/", MaxAge: int(lifetime / time.Second), HttpOnly: true, Secure: secure, SameSite: http.SameSiteLaxMode,
	}
}

// sessionSuffix returns the end of a session's random part, which ties the session to the current generation. It is
// empty in the first generation, so that the sessions of earlier releases stay valid.
func (a *Auth) sessionSuffix() string {
	if a.Generation == nil || a.Generation() <= 1 {
		return ""
	}
	return "-" + strconv.FormatUint(a.Generation(), 10)
}

// ClearSessionCookie returns a cookie that ends a browser's session.
func ClearSessionCookie() *http.Cookie {
	return &http.Cookie{Name: sessionCookie, Path: "/", MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteLaxMode}
}

// NewCode creates a single-use sign-in code that is valid for ten minutes. If there are too many codes, the oldest
// is deleted.
func (a *Auth) NewCode() string {
	code := rand.Text()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pruneCodes()
	a.codes[sha256.Sum256([]byte(code))] = a.now().Add(codeTTL)
	return code
}

func (a *Auth) pruneCodes() {
	var oldest [sha256.Size]byte
	var earliestExpiry time.Time
	for digest, expires := range a.codes {
		if !a.now().Before(expires) {
			delete(a.codes, digest)
		} else if earliestExpiry.IsZero() || expires.Before(earliestExpiry) {
			oldest, earliestExpiry = digest, expires
		}
	}
	if len(a.codes) >= maxCodes {
		delete(a.codes, oldest)
	}
}

// ByCode authenticates a sign-in code and invalidates it. A code grants admin access, because only the operator can
// see it: it is printed where the node was started.
func (a *Auth) ByCode(code string) (Caller, error) {
	digest := sha256.Sum256([]byte(code))
	a.mu.Lock()
	defer a.mu.Unlock()
	expires, ok := a.codes[digest]
	delete(a.codes, digest)
	if !ok || !a.now().Before(expires) {
		return Caller{}, ErrInvalidToken
	}
	return admin(), nil
}
