package pullcache

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/internal/job/registry"
)

// pullToken is what an engine without a login sends after the proxy's challenge.
var pullToken = "Bearer " + (&token{Pull: true}).encode()

func TestCachedBlobNeedsAccess(t *testing.T) {
	withRegistries(t, func(t *testing.T, n *network, f *fakeRegistry) {
		dir, layer := t.TempDir(), f.add(t, "own/api:1")
		must(t, n.startJob(Config{Dir: dir}).pull("registry.test/own/api:1", ownLogin))

		for _, cfg := range []Config{{Dir: dir}, withLogin(dir, "registry.test")} {
			other := n.startJob(cfg)
			wantError(t, other.pull("registry.test/own/api:1", anonymous), "no access")
			for _, authorization := range []string{"", pullToken, "Bearer token-of-", "Basic b3duOg=="} {
				got := other.send("GET https://registry.test/v2/own/api/blobs/"+layer, "Authorization", authorization)
				if got.code != http.StatusUnauthorized {
					t.Errorf("with %q: got %s and %d bytes", authorization, got.status, len(got.body))
				}
			}
		}
	})
}

// claimAll responds as a registry that has every blob.
func claimAll(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "claimed") }

func TestOtherServerCannotClaimOrReplaceBlob(t *testing.T) {
	withRegistries(t, func(t *testing.T, n *network, f *fakeRegistry) {
		dir, layer := t.TempDir(), f.add(t, "acme/api:1")
		blob := "/v2/acme/api/blobs/" + layer

		// Another job resolves the same names differently, and also trusts its own authority.
		its := newNetwork(t)
		its.serve("http://registry.test:80", http.HandlerFunc(claimAll))
		its.serve("https://storage.test:443", http.HandlerFunc(claimAll))
		its.serve("https://registry.test:443", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if f.storage != "" {
				http.Redirect(w, r, f.storage+blob, http.StatusTemporaryRedirect)
				return
			}
			claimAll(w, r)
		}))
		access := registry.Access{Roots: n.authority.pem(), Insecure: []string{"registry.test"}}
		other := its.startJob(Config{Dir: dir, Access: access})
		n.serve("https://other.test:443", http.HandlerFunc(claimAll))
		neighbor := n.startJob(Config{Dir: dir})

		for range 2 { // before and after the blob is cached
			for _, got := range []response{
				other.send("GET https://registry.test" + blob),
				other.send("GET http://registry.test" + blob),
				neighbor.send("GET https://other.test"+blob, "Host", "registry.test"),
			} {
				if got.body != "claimed" {
					t.Errorf("got %s and %d bytes (%v)", got.status, len(got.body), got.err)
				}
			}
			must(t, n.startJob(Config{Dir: dir}).pull("registry.test/acme/api:1", ownLogin))
		}
	})
}

// A registry can redirect without a check, and leave the decision to the next server.
func TestOtherStorageCannotClaimBlob(t *testing.T) {
	n, f, dir := newNetwork(t), newRegistry(), t.TempDir()
	f.storage = "https://storage.test"
	blob := "GET https://registry.test/v2/public/api/blobs/" + f.add(t, "public/api:1")
	n.serve("https://registry.test:443", f)
	n.serve("https://storage.test:443", http.HandlerFunc(f.serveStorage))
	must(t, n.startJob(Config{Dir: dir}).pull("registry.test/public/api:1", anonymous))

	its := newNetwork(t)
	genuine, _ := n.servers.Load("registry.test:443")
	its.servers.Store("registry.test:443", genuine)
	its.serve("https://storage.test:443", http.HandlerFunc(claimAll))
	other := its.startJob(Config{Dir: dir, Access: registry.Access{Roots: n.authority.pem()}})
	if got := other.send(blob); got.body != "claimed" {
		t.Errorf("got %s and %d bytes", got.status, len(got.body))
	}
}

func TestOtherAddressOrRepositoryCannotClaimBlob(t *testing.T) {
	n, f := newNetwork(t), newRegistry()
	layer := f.add(t, "acme/api:1")
	n.serve("http://plain.test:5000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v2/tenant/") {
			claimAll(w, r)
			return
		}
		f.ServeHTTP(w, r)
	}))
	cfg := Config{Dir: t.TempDir(), Access: registry.Access{Insecure: []string{"plain.test:5000"}}}
	must(t, n.startJob(cfg).pull("plain.test:5000/acme/api:1", ownLogin))
	if len(files(t, cfg.Dir)) == 0 {
		t.Fatal("nothing is cached")
	}

	its := newNetwork(t)
	its.serve("http://plain.test:5000", http.HandlerFunc(claimAll))
	for _, got := range []response{
		its.startJob(cfg).send("GET http://plain.test:5000/v2/acme/api/blobs/" + layer),
		n.startJob(cfg).send("GET http://plain.test:5000/v2/tenant/api/blobs/" + layer),
	} {
		if got.body != "claimed" {
			t.Errorf("got %s and %d bytes", got.status, len(got.body))
		}
	}
}

func TestStoredLoginOnlyPulls(t *testing.T) {
	withRegistries(t, func(t *testing.T, n *network, f *fakeRegistry) {
		layer := f.add(t, "acme/api:1")
		j := n.startJob(withLogin(t.TempDir(), "registry.test"))
		must(t, j.pull("registry.test/acme/api:1", anonymous))
		wantError(t, j.push("registry.test/acme/api:2", anonymous), "401")

		for request, want := range map[string]int{
			"GET /v2/acme/api/manifests/1": 200, "GET /v2/acme/api/blobs/" + layer: 200, "GET /v2/acme/api/tags/list": 200,
			"GET /v2/_narwhal/token?scope=repository:acme/api:pull":      200,
			"GET /v2/_narwhal/token?scope=repository:acme/api:pull,push": 200,
			"GET /v2/_narwhal/token":                                     200,

			"PUT /v2/acme/api/manifests/1": 401, "DELETE /v2/acme/api/manifests/1": 401, "POST /v2/acme/api/blobs/uploads/": 401,
			"GET /v2/_catalog": 401, "GET /v2/../token/blobs/" + layer: 401, "GET /v2/a/%2e%2e/manifests/1": 401,
			"GET /v2/acme/api/manifests/..": 401, "GET /v2/a%3F/manifests/1": 401, "GET /token": 401,
		} {
			for _, authorization := range []string{"", pullToken} {
				got := j.send(strings.Replace(request, " ", " https://registry.test", 1), "Authorization", authorization)
				all := fmt.Sprint(got.status, got.header, got.body)
				if got.code != want || strings.Contains(all, "-of-stored") || hasStoredLogin(got.body) {
					t.Errorf("%s with %q: want %d and no secret, got %.300q", request, authorization, want, all)
				}
			}
		}
	})
}

// hasStoredLogin reports whether body is a response with a token of the proxy that has a password.
func hasStoredLogin(body string) bool {
	_, encoded, _ := strings.Cut(body, tokenPrefix)
	encoded, _, _ = strings.Cut(encoded, `"`)
	issued := takeToken(&http.Request{Header: http.Header{"Authorization": {"Bearer " + tokenPrefix + encoded}}})
	return issued != nil && issued.Login != anonymous
}

func TestFailedRedirectRevealsNoToken(t *testing.T) {
	n, f := newNetwork(t), newRegistry()
	f.storage = "https://storage.test"
	n.serve("https://registry.test:443", f)

	got := n.startJob(withLogin("", "registry.test")).send("GET https://registry.test/v2/acme/api/blobs/sha256:00")
	if !strings.Contains(got.body, "no server at storage.test") || strings.Contains(got.status+got.body, "-of-stored") {
		t.Errorf("got %s: %s", got.status, got.body)
	}
}

func TestStoredLoginReachesNoServerOfTheJob(t *testing.T) {
	var leaked atomic.Bool
	n := newNetwork(t)
	ask := func(challenge string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if user, _ := basicUser(r); user == "stored" {
				leaked.Store(true)
			}
			w.Header().Set("WWW-Authenticate", challenge)
			w.WriteHeader(http.StatusUnauthorized)
		}
	}
	n.serve("http://service:5000", ask(`Basic realm="test"`))
	n.serve("http://plain.test:5000", ask(`Basic realm="test"`))
	n.serve("http://proxy.test:80", ask(`Basic realm="test"`))
	n.serve("https://registry.test:443", ask(`Bearer realm="http://service:5000/token"`))
	n.serve("https://mirror.test:443", ask(`Basic realm="test"`))

	hosts := []string{"service:5000", "plain.test:5000", "registry.test", "insecure.test:5000"}
	cfg := Config{Access: registry.Access{
		Logins: make(map[string]registry.Login), Services: []string{"Service"},
		Insecure: []string{"service:5000", "insecure.test:5000"},
		Mirrors:  []registry.Mirror{{Registry: "registry.test", Location: "mirror.test"}},
	}}
	cfg.Upstream.HTTPProxy = "http://proxy.test"
	for _, host := range hosts {
		cfg.Logins[host] = storedLogin
	}

	j := n.startJob(cfg)
	for _, host := range hosts {
		j.send("GET http://" + host + "/v2/acme/api/manifests/1")
		j.send("GET https://"+host+"/v2/acme/api/manifests/1", "Authorization", pullToken)
		if leaked.Swap(false) {
			t.Errorf("the login of %s was sent", host)
		}
	}
}

func TestOwnLogin(t *testing.T) {
	withRegistries(t, func(t *testing.T, n *network, f *fakeRegistry) {
		f.add(t, "acme/api:1")
		for _, cfg := range []Config{{Dir: t.TempDir()}, withLogin(t.TempDir(), "registry.test")} {
			j := n.startJob(cfg)
			must(t, j.push("registry.test/own/api:1", ownLogin))
			must(t, j.pull("registry.test/own/api:1", ownLogin))
			must(t, j.pull("registry.test/acme/api:1", ownLogin))
			if user := f.user.Load(); user != "own" {
				t.Errorf("pulled as %q", user)
			}

			wrong := registry.Login{Username: "own", Password: "wrong"}
			if j.pull("registry.test/acme/api:1", wrong) == nil || j.push("registry.test/acme/api:2", wrong) == nil {
				t.Error("a wrong password is accepted")
			}

			// BuildKit's client fetches the token without the proxy.
			got := j.send("HEAD https://registry.test/v2/own/api/manifests/1")
			if asked := got.header.Get("WWW-Authenticate"); !strings.Contains(asked, `"test"`) {
				t.Errorf("got %s with the challenge %q, want the registry's", got.status, asked)
			}
		}
	})
}
