package pullcache

// An engine without the containerd image store begins with GET /v2/. It gives up if the registry does not respond, or
// asks for a password that the job lacks, although a mirror or a stored login would serve the pull. The proxy therefore
// answers that request itself, and names its own token server. The token request then shows whether the job has a
// login, and whether it pulls.
//
// No other request gets this challenge, because BuildKit has its client fetch the tokens, without the proxy.

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/codepr/narwhal/internal/job/registry"
)

const (
	tokenPath   = "/v2/_narwhal/token"
	tokenPrefix = "narwhal."
)

// token is the content of a token that the proxy has issued. It has only what the job has sent, so it needs no signature.
type token struct {
	Login registry.Login `json:"login"`
	// Pull is set if the proxy authenticates to the registry. Otherwise Login is for basic authentication.
	Pull bool `json:"pull,omitempty"`
}

func (t *token) isForPull() bool { return t != nil && t.Pull }

func (t *token) encode() string {
	data, _ := json.Marshal(t) // cannot fail
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(data)
}

// takeToken removes the proxy's token from a request, and returns it. It returns nil if there is none.
func takeToken(r *http.Request) *token {
	encoded, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "+tokenPrefix)
	if !ok {
		return nil
	}
	var t token
	data, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || json.Unmarshal(data, &t) != nil {
		return nil
	}

	r.Header.Del("Authorization")
	if !t.Pull && t.Login.Username != "" {
		r.SetBasicAuth(t.Login.Username, t.Login.Password)
	}
	return &t
}

func challenge(w http.ResponseWriter, r *http.Request) {
	realm := r.URL.Scheme + "://" + r.URL.Host + tokenPath
	w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer realm=%q,service="narwhal"`, realm))
	registry.WriteError(w, http.StatusUnauthorized, "UNAUTHORIZED", "authentication required")
}

// serveToken handles a token request. It never uses a stored login.
func (p *Proxy) serveToken(w http.ResponseWriter, r *http.Request) {
	var login registry.Login
	login.Username, login.Password, _ = r.BasicAuth()
	login.IdentityToken = r.PostFormValue("refresh_token")
	scopes := strings.Fields(strings.Join(r.Form["scope"], " "))

	issued := &transport.Token{Token: (&token{Login: login, Pull: true}).encode()}
	needsMore := func(scope string) bool { return !strings.HasSuffix(scope, ":"+transport.PullScope) }
	if len(scopes) == 0 || slices.ContainsFunc(scopes, needsMore) {
		var err error
		if issued, err = p.exchange(r, login, scopes); err != nil {
			p.fail(w, r, err)
			return
		}
	}

	if issued.AccessToken == "" {
		issued.AccessToken = issued.Token // the response to a POST needs this name
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(issued)
}

// exchange returns a token for a push or for `docker login`: the registry's own, if it issues tokens.
func (p *Proxy) exchange(r *http.Request, login registry.Login, scopes []string) (*transport.Token, error) {
	client := p.clientFor(r.URL.Host)
	target, err := client.Registry(r.URL.Host)
	if err != nil {
		return nil, err
	}
	asked, err := transport.Ping(r.Context(), target, client)
	if err != nil {
		return nil, err
	}

	if !strings.EqualFold(asked.Scheme, "bearer") {
		return &transport.Token{Token: (&token{Login: login}).encode()}, nil
	}
	return transport.Exchange(r.Context(), target, login.Authenticator(), client, scopes, asked)
}
