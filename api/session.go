package api

import (
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/access"
)

// sessionHandler serves sign-in, sign-out and ticket renewal for browsers.
type sessionHandler struct {
	*responder
	auth          *access.Auth
	tokens        *tokenFinder
	proxies       trustedProxies
	signInLimiter *access.Limiter                                // failed sign-ins, by client address
	call          func(*http.Request, Call, any) (uint64, error) // Server.Do
}

func (h *sessionHandler) register(reg *registrar) {
	reg.public.HandleFunc("GET /login", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("code") == "" {
			h.showSignIn(w, r, http.StatusOK, SignIn{Back: safeReturnPath(r.URL.Query().Get("back"))})
			return
		}
		h.signIn(w, r, h.byCode)
	})
	reg.public.HandleFunc("POST /login", func(w http.ResponseWriter, r *http.Request) { h.signIn(w, r, h.byToken) })
	reg.public.HandleFunc("POST /logout", h.logout)
	reg.public.HandleFunc("POST /ticket", h.renewTicket)
}

// loginMethod authenticates a sign-in request. It returns the caller, or a failure message for the user. The
// session has the permissions of the caller's token.
type loginMethod func(*http.Request) (caller access.Caller, failure string)

const maxSignInBody = 16 << 10 // bytes

// signIn creates a session if method accepts the request, and redirects to the page that the user wanted. Failures
// are rate limited by client address.
func (h *sessionHandler) signIn(w http.ResponseWriter, r *http.Request, method loginMethod) {
	r.Body = http.MaxBytesReader(w, r.Body, maxSignInBody)
	addr, back := h.proxies.clientAddr(r), safeReturnPath(r.FormValue("back"))
	if p := tooManyRequests(h.signInLimiter.Wait(addr)); p != nil {
		w.Header().Set("Retry-After", p.retryAfter)
		h.showSignIn(w, r, p.Status, SignIn{Wrong: "Too many failed attempts. Try again in a minute.", Back: back})
		return
	}
	caller, failure := method(r)
	if failure != "" {
		h.signInLimiter.Take(addr)
		h.showSignIn(w, r, http.StatusForbidden, SignIn{Wrong: failure, Back: back})
		return
	}
	http.SetCookie(w, h.auth.NewSession(caller, strings.HasPrefix(Origin(r), "https:")))
	http.Redirect(w, r, back, http.StatusSeeOther)
}

// byCode authenticates with the sign-in link that a node printed. The request is a GET because users open the link
// from a terminal; each code works only once.
func (h *sessionHandler) byCode(r *http.Request) (access.Caller, string) {
	caller, err := h.auth.ByCode(r.URL.Query().Get("code"))
	if err != nil {
		return caller, "This sign-in link was already used, is older than ten minutes, or belongs to another node."
	}
	return caller, ""
}

// byToken authenticates with an API token from the sign-in form.
func (h *sessionHandler) byToken(r *http.Request) (access.Caller, string) {
	if err := http.NewCrossOriginProtection().Check(r); err != nil {
		return access.Caller{}, "This form was submitted from another site."
	}
	caller, err := h.auth.ByToken(r.Context(), r.PostFormValue("token"), h.tokens.lookupFor(r))
	switch {
	case errors.Is(err, access.ErrInvalidToken):
		return caller, "This API token is unknown, revoked or expired."
	case err != nil:
		return caller, "The token cannot be verified at the moment. Try again."
	}
	return caller, ""
}

// renewTicket exchanges the pass of an open page for a new ticket. It works on any node.
func (h *sessionHandler) renewTicket(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxSignInBody)
	origin := r.Header.Get("Origin")
	caller, err := h.auth.ByPass(r.Context(), r.PostFormValue("pass"), origin, h.tokens.lookupFor(r))
	if err != nil {
		problem(http.StatusUnauthorized, CodeUnauthorized, "cannot renew the ticket of this page: reload the page").write(w)
		return
	}
	w.Header().Set("Access-Control-Allow-Origin", origin)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, h.auth.NewTicket(caller, origin)) // an error means that the client has disconnected
}

// logout deletes the cookie, and revokes the session if it is a person's.
func (h *sessionHandler) logout(w http.ResponseWriter, r *http.Request) {
	http.SetCookie(w, access.ClearSessionCookie())
	if callerOf(r.Context()).IsPerson() {
		if _, err := h.call(r, Call{Method: http.MethodDelete, Path: prefix + "/sessions/" + CurrentSession}, nil); err != nil {
			h.showSignIn(w, r, h.asProblem(err).Status, SignIn{
				Wrong: "This browser is signed out, but the session could not be revoked: " + err.Error(), Back: "/",
			})
			return
		}
	}
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}
