package access

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	flowCookie = "narwhal_sign_in_"
	flowTTL    = 10 * time.Minute
	kindFlow   = "sign-in flow"
)

// Flow is a sign-in that waits for the provider's callback. It is stored in a signed cookie, so any node can complete
// it, and only the browser that began it can.
type Flow struct {
	Provider string
	State    string // the OAuth state
	Nonce    string // the OIDC nonce
	Verifier string // the PKCE code verifier
	Back     string // local path to return to
}

// NewFlow begins a sign-in, and returns the cookie that ByFlow needs.
func (a *Auth) NewFlow(provider, back string, secure bool) (Flow, *http.Cookie) {
	f := Flow{Provider: provider, State: rand.Text(), Nonce: rand.Text(), Verifier: rand.Text() + rand.Text(), Back: back}
	payload := strings.Join([]string{
		strconv.FormatInt(a.now().Add(flowTTL).Unix(), 10), f.State, f.Nonce, f.Verifier,
		base64.RawURLEncoding.EncodeToString([]byte(back)),
	}, ".")
	cookie := f.ClearCookie()
	cookie.Value = payload + "." + base64.RawURLEncoding.EncodeToString(a.sign(kindFlow, provider, payload))
	cookie.MaxAge, cookie.Secure = int(flowTTL/time.Second), secure
	return f, cookie
}

// ClearCookie returns a cookie that ends the flow.
func (f Flow) ClearCookie() *http.Cookie {
	return &http.Cookie{
		Name: flowCookie + f.Provider, Path: "/login", MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteLaxMode,
	}
}

// ByFlow returns the flow that a provider's callback continues. ok is false unless the browser began it in the last
// ten minutes, with the same provider and state.
func (a *Auth) ByFlow(r *http.Request, provider string) (f Flow, ok bool) {
	cookie, err := r.Cookie(flowCookie + provider)
	if err != nil {
		return Flow{}, false
	}
	parts := strings.Split(cookie.Value, ".")
	if len(parts) != 6 {
		return Flow{}, false
	}
	signature, err := base64.RawURLEncoding.DecodeString(parts[5])
	if err != nil || !a.validSignature(signature, kindFlow, provider, strings.Join(parts[:5], ".")) {
		return Flow{}, false
	}
	unix, err := strconv.ParseInt(parts[0], 10, 64)
	if err != nil || !a.now().Before(time.Unix(unix, 0)) ||
		subtle.ConstantTimeCompare([]byte(parts[1]), []byte(r.URL.Query().Get("state"))) != 1 {
		return Flow{}, false
	}
	back, err := base64.RawURLEncoding.DecodeString(parts[4])
	return Flow{provider, parts[1], parts[2], parts[3], string(back)}, err == nil
}
