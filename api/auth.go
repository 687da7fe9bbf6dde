package api

import (
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/access"
)

type contextKey int

const (
	callerKey   contextKey = iota // access.Caller: the authenticated caller
	stateKey                      // *fsm.State: the state to read from
	fromPageKey                   // bool: an internal request of a page, which cannot follow a redirect
	fromNodeKey                   // bool: another node forwarded the request
	historyKey                    // requestHistory: the archived builds of the state to read from
	barrierKey                    // func() freshness: the barrier of a read request
)

// authenticator identifies the caller of each request and checks it against the route's entry in access.go.
type authenticator struct {
	*responder
	mux     *recordingMux
	barrier *readBarrier
	auth    *access.Auth
	tokens  *tokenFinder

	policies   *policyFinder
	publicRead []string // the patterns of --public-read
	proxies    trustedProxies

	rateLimiter *access.Limiter // requests, by token, or by client address if there is no token
}

// guard is the middleware in front of all public routes, on both ports. It authenticates and authorizes the caller.
func (a *authenticator) guard(next http.Handler) http.Handler {
	csrf := http.NewCrossOriginProtection()
	deny := func(w http.ResponseWriter, _ *http.Request) {
		problem(http.StatusForbidden, CodeCrossOrigin,
			"cross-origin request rejected: session cookies are valid only on narwhal's own pages; use an API token instead").write(w)
	}
	csrf.SetDenyHandler(http.HandlerFunc(deny))
	csrfChecked := csrf.Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer a.recoverPanic(w, r)
		setSecurityHeaders(w.Header())
		_, r.Pattern = a.mux.mux.Handler(r) // Deps.Measure needs it too; the mux sees only a copy of r, if any
		need := a.accessFor(r.Pattern)
		if need.Free {
			next.ServeHTTP(w, r)
			return
		}
		r = a.barrier.attach(r)
		caller, denied := a.authorize(r, need)
		r = r.WithContext(context.WithValue(r.Context(), callerKey, caller))
		if denied != nil {
			a.deny(w, r, need, denied)
			return
		}
		if caller.Origin != "" {
			w.Header().Set("Access-Control-Allow-Origin", caller.Origin)
			w.Header().Add("Vary", "Origin")
		}
		switch {
		case !caller.Session:
			next.ServeHTTP(w, r)
		// CrossOriginProtection allows requests that have no browser headers. Only browsers have sessions, so a
		// write with a session must carry those headers.
		case !safeMethod(r.Method) && r.Header.Get("Origin") == "" && r.Header.Get("Sec-Fetch-Site") == "":
			deny(w, r)
		default:
			csrfChecked.ServeHTTP(w, r)
		}
	})
}

func safeMethod(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

// accessFor returns the access requirement of a route. No caller can use a route that is missing from access.go.
func (a *authenticator) accessFor(pattern string) access.Requirement {
	if need, ok := routeAccess[pattern]; ok {
		return need
	}
	a.log.Error("route has no access rule; denying the request", "route", pattern)
	return access.Requirement{Role: "nobody"}
}

// authorize identifies the caller and applies the route's requirement and the rate limit. It returns a Problem if
// the request is denied.
func (a *authenticator) authorize(r *http.Request, need access.Requirement) (access.Caller, *Problem) {
	caller, denied := a.identify(r, need)
	if denied != nil {
		return caller, denied
	}
	if reason := need.DenialReason(caller); reason != "" {
		if !caller.Authenticated() {
			return caller, problem(http.StatusUnauthorized, CodeUnauthorized, "%s", reason)
		}
		return caller, problem(http.StatusForbidden, CodeForbidden, "%s", reason)
	}
	if r.Context().Value(fromPageKey) == nil && r.Context().Value(fromNodeKey) == nil { // otherwise already counted
		key := caller.Name
		if !caller.Authenticated() {
			key = a.proxies.clientAddr(r)
		}
		if denied := tooManyRequests(a.rateLimiter.Take(key)); denied != nil {
			return caller, denied
		}
	}
	denied = a.addPublicRepos(r, need, &caller)
	return caller, denied
}

// identify authenticates the caller. An internal read of a page inherits the page's caller, because a ticket appears
// only in the URL of the page itself.
func (a *authenticator) identify(r *http.Request, need access.Requirement) (access.Caller, *Problem) {
	if r.Method == http.MethodGet && r.Context().Value(fromPageKey) != nil {
		return callerOf(r.Context()).For(need), nil
	}
	caller, err := a.auth.Caller(r, need, a.tokens.lookupFor(r))
	var p *Problem
	switch {
	case err == nil:
		return caller, nil
	case errors.Is(err, access.ErrNoCredentials) && admitsPublic(need):
		return access.Anonymous(nil), nil // authorize adds the public repositories
	case errors.Is(err, access.ErrNoCredentials):
		return caller, tokenRequired()
	case errors.Is(err, access.ErrInvalidToken):
		detail := "API token is unknown, revoked or expired: see `narwhal token list` for the valid tokens of this cluster"
		if given, ok := access.Bearer(r); ok && !strings.HasPrefix(given, access.TokenPrefix) {
			detail = "malformed API token: it must start with " + access.TokenPrefix
		}
		return caller, problem(http.StatusUnauthorized, CodeUnauthorized, "%s", detail)
	case errors.As(err, &p):
		return caller, p
	}
	return caller, problem(http.StatusServiceUnavailable, CodeNoLeader, "cannot verify the token (%s): try again", err)
}

// tooManyRequests returns a 429 Problem that tells the client to wait, or nil if wait is not positive.
func tooManyRequests(wait time.Duration) *Problem {
	if wait <= 0 {
		return nil
	}
	p := problem(http.StatusTooManyRequests, CodeTooMany,
		"too many requests: retry in %s, or raise --rate-limit", wait.Round(time.Millisecond))
	p.retryAfter = strconv.Itoa(int(math.Ceil(wait.Seconds())))
	return p
}

// deny responds to a denied request: with a page for browsers, and with a Problem for other clients.
func (a *authenticator) deny(w http.ResponseWriter, r *http.Request, need access.Requirement, p *Problem) {
	browser := wantsHTML(r)
	switch {
	case need.Password && p.Status == http.StatusUnauthorized:
		w.Header().Add("WWW-Authenticate", `Basic realm="narwhal: the password is an API token"`)
		p.write(w)
	case browser && p.Status == http.StatusUnauthorized:
		a.showSignIn(w, r, http.StatusUnauthorized, SignIn{Back: ReturnPath(r)})
	case browser:
		a.pages.Problem(w, r, p)
	default:
		p.write(w)
	}
}

// pagePolicy is the Content-Security-Policy. It allows narwhal's own resources, and no inline scripts or styles.
const pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func setSecurityHeaders(h http.Header) {
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	// With a stricter policy, browsers would omit the Origin header from narwhal's own forms. Without TLS, that
	// header is the only way to distinguish them from cross-site forms.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Content-Security-Policy", pagePolicy)
	h.Set("Cache-Control", "no-store")
}

// reauthInterval is how often streams and shells check that their caller is still authorized.
const reauthInterval = 5 * time.Second

// stillAuthorized reports whether the credentials of r are still valid and identify the same caller. If they cannot
// be verified at the moment, it returns true.
func (a *authenticator) stillAuthorized(r *http.Request) bool {
	if a.publicReposChanged(r) {
		return false
	}
	need := a.accessFor(r.Pattern)
	caller, denied := a.identify(withoutBarrier(r), need)
	if denied != nil {
		return denied.Status == http.StatusServiceUnavailable
	}
	original := callerOf(r.Context())
	if lostRole(original, caller) {
		return false
	}
	return need.DenialReason(caller) == "" && caller.Name == original.Name && caller.Grant == original.Grant
}
