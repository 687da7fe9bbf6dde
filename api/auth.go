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
	callerKey   contextKey = iota // an access.Caller: who it is from
	stateKey                      // a *fsm.State: what a read goes by
	fromPageKey                   // a bool: an internal request of a page, which cannot follow a redirect
	fromNodeKey                   // a bool: another node has passed it on
	barrierKey                    // a func() freshness: the barrier of a read request
)

// authenticator identifies the caller of each request and checks it against the route's entry in access.go.
type authenticator struct {
	*responder
	mux     *recordingMux
	barrier *readBarrier
	auth    *access.Auth
	tokens  *tokenFinder

	publicRead []string
	proxies    trustedProxies

	rateLimiter *access.Limiter // requests, by token, or by client address if there is no token
}

// guard stands before all routes, of both ports: it finds out who asks, and whether they
// may.
func (a *authenticator) guard(next http.Handler) http.Handler {
	csrf := http.NewCrossOriginProtection()
	deny := func(w http.ResponseWriter, _ *http.Request) {
		problem(http.StatusForbidden, CodeCrossOrigin,
			"a session is good for narwhal's own pages only, and this request is not shown to come from one: use an API token instead").write(w)
	}
	csrf.SetDenyHandler(http.HandlerFunc(deny))
	csrfChecked := csrf.Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer a.recoverPanic(w, r)
		setSecurityHeaders(w.Header())
		_, r.Pattern = a.mux.mux.Handler(r) // for who measures, too: the mux sees a copy of the request, or none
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
		// Go's protection lets requests pass that no browser made; a session is a
		// browser's, so here the headers that browsers send have to be there.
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

// accessFor is what a route takes; one that access.go does not have is closed.
func (a *authenticator) accessFor(pattern string) access.Need {
	if need, ok := routeAccess[pattern]; ok {
		return need
	}
	a.log.Error("a route is in no list of who may ask: it is closed", "route", pattern)
	return access.Need{Role: "nobody"}
}

// authorize finds out who sent a request, and what speaks against them.
func (a *authenticator) authorize(r *http.Request, need access.Need) (access.Caller, *Problem) {
	caller, denied := a.identify(r, need)
	if denied != nil {
		return caller, denied
	}
	if caller.Open = nil; need.Role == "" { // who shows a token sees no less than who shows none
		caller.Open = a.publicRead
	}
	if why := need.Refuses(caller); why != "" {
		if !caller.Known() {
			return caller, problem(http.StatusUnauthorized, CodeUnauthorized, "%s", why)
		}
		return caller, problem(http.StatusForbidden, CodeForbidden, "%s", why)
	}
	if r.Context().Value(fromPageKey) != nil || r.Context().Value(fromNodeKey) != nil {
		return caller, nil // it is a part of one that was counted
	}
	key := caller.Name
	if !caller.Known() {
		key = a.proxies.clientAddr(r)
	}
	return caller, tooManyRequests(a.rateLimiter.Take(key))
}

// identify says who sent a request. What a page reads is for who was let in to the page,
// however they were: a ticket is in the page's own address alone.
func (a *authenticator) identify(r *http.Request, need access.Need) (access.Caller, *Problem) {
	if r.Method == http.MethodGet && r.Context().Value(fromPageKey) != nil {
		return callerOf(r.Context()), nil
	}
	caller, err := a.auth.Caller(r, need, a.tokens.lookupFor(r))
	var p *Problem
	switch {
	case err == nil:
		return caller, nil
	case errors.Is(err, access.ErrNothing) && len(a.publicRead) > 0:
		return access.Anybody(a.publicRead), nil
	case errors.Is(err, access.ErrNothing):
		return caller, problem(http.StatusUnauthorized, CodeUnauthorized,
			"this needs an API token, as `Authorization: Bearer nwa_…`: an admin makes one by `narwhal token create`; the first is in the file api-token in a node's data directory")
	case errors.Is(err, access.ErrUnknown):
		detail := "the API token is not this cluster's, or it was revoked, or has expired: `narwhal token list` has those that are good"
		if given, ok := access.Bearer(r); ok && !strings.HasPrefix(given, access.TokenPrefix) {
			detail = "that is not an API token, which begins with " + access.TokenPrefix
		}
		return caller, problem(http.StatusUnauthorized, CodeUnauthorized, "%s", detail)
	case errors.As(err, &p):
		return caller, p
	}
	return caller, problem(http.StatusServiceUnavailable, CodeNoLeader, "whether the token is good can't be known now (%s): try again", err)
}

// tooManyRequests is nil where there is nothing to wait for.
func tooManyRequests(wait time.Duration) *Problem {
	if wait <= 0 {
		return nil
	}
	p := problem(http.StatusTooManyRequests, CodeTooMany, "too many requests: go on in %s, and see --rate-limit", wait.Round(time.Millisecond))
	p.retryAfter = strconv.Itoa(int(math.Ceil(wait.Seconds())))
	return p
}

// deny answers who is not let in: programs with a problem, people with a page.
func (a *authenticator) deny(w http.ResponseWriter, r *http.Request, need access.Need, p *Problem) {
	browser := wantsHTML(r)
	switch {
	case need.Password && p.Status == http.StatusUnauthorized:
		w.Header().Add("WWW-Authenticate", `Basic realm="narwhal: the password is an API token"`)
		p.write(w)
	case browser && p.Status == http.StatusUnauthorized:
		a.pages.SignIn(w, http.StatusUnauthorized, SignIn{Back: ReturnPath(r)})
	case browser:
		a.pages.Problem(w, r, p)
	default:
		p.write(w)
	}
}

// pagePolicy lets pages load what is narwhal's own, and nothing that is written in them.
const pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func setSecurityHeaders(h http.Header) {
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	// Stricter than this, and browsers would keep the origin of narwhal's own forms to
	// themselves, by which they are told from other sites' where there is no TLS.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Content-Security-Policy", pagePolicy)
	h.Set("Cache-Control", "no-store")
}

// reauthInterval is how often it is looked whether somebody may still be there.
const reauthInterval = 5 * time.Second

// stillAuthorized reports whether who was let in still would be, and as the same. Where that can't be
// known now, they are not thrown out.
func (a *authenticator) stillAuthorized(r *http.Request) bool {
	need := a.accessFor(r.Pattern)
	caller, denied := a.identify(withoutBarrier(r), need)
	if denied != nil {
		return denied.Status == http.StatusServiceUnavailable
	}
	original := callerOf(r.Context())
	return need.Refuses(caller) == "" && caller.Name == original.Name && caller.Grant == original.Grant
}
