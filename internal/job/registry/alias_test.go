package registry

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	ggcr "github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"golang.org/x/net/http/httpproxy"
)

// startServer starts a server on loopback. All servers with TLS have the same certificate.
func startServer(t *testing.T, useTLS bool, handler http.HandlerFunc) *httptest.Server {
	server := httptest.NewUnstartedServer(handler)
	if useTLS {
		server.StartTLS()
	} else {
		server.Start()
	}

	t.Cleanup(server.Close)
	return server
}

func hostOf(server *httptest.Server) string { return server.Listener.Addr().String() }

// A GitLab without a host name has its registry on one port and its token server on another.
func TestTokenServerAtPrivateAddress(t *testing.T) {
	for name, test := range map[string]struct{ registryTLS, tokenTLS, allowPlain, wantToken bool }{
		"TLS":                          {registryTLS: true, tokenTLS: true, wantToken: true},
		"insecure":                     {allowPlain: true, wantToken: true},
		"insecure token server":        {registryTLS: true, allowPlain: true, wantToken: true},
		"token server not allowed":     {},
		"token server not allowed TLS": {registryTLS: true},
	} {
		t.Run(name, func(t *testing.T) {
			tokens := startServer(t, test.tokenTLS, func(w http.ResponseWriter, r *http.Request) {
				if !test.wantToken {
					t.Error("the credentials were sent without TLS")
				}
				if _, password, _ := r.BasicAuth(); password == "hunter2" && r.URL.Path == "/jwt/auth" {
					_, _ = io.WriteString(w, `{"token": "t"}`)
				}
			})
			registry := startServer(t, test.registryTLS, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Authorization") != "Bearer t" {
					w.Header().Set("WWW-Authenticate", `Bearer realm="`+tokens.URL+`/jwt/auth",service="test"`)
					w.WriteHeader(http.StatusUnauthorized)
				}
			})

			var roots []byte
			insecure := []string{hostOf(registry)}
			if test.registryTLS {
				roots = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: registry.Certificate().Raw})
				insecure = nil
			}
			if test.allowPlain {
				insecure = append(insecure, hostOf(tokens))
			}

			client := NewClient(roots, httpproxy.Config{}, func(host string) bool { return slices.Contains(insecure, host) })
			defer client.Close()
			repository, err := client.Repository(hostOf(registry), "acme/api")
			if err != nil {
				t.Fatal(err)
			}

			login := Login{Username: "ci", Password: "hunter2"}
			resp, err := client.Get(t.Context(), http.MethodGet, repository, login, "manifests/1", http.Header{})
			if err == nil {
				_ = resp.Body.Close()
			}
			if (err == nil) != test.wantToken {
				t.Errorf("got the error %v", err)
			}
		})
	}
}

// A registry can redirect to its object store, and can name itself by its address in the location of an upload.
func TestPushWithRedirectsToPrivateAddress(t *testing.T) {
	images := ggcr.New(ggcr.Logger(log.New(io.Discard, "", 0)))
	storage := startServer(t, false, images.ServeHTTP)
	registry := startServer(t, false, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodHead && strings.Contains(r.URL.Path, "/blobs/"):
			http.Redirect(w, r, storage.URL+r.URL.Path, http.StatusTemporaryRedirect)
		case r.Method == http.MethodPost:
			recorded := httptest.NewRecorder()
			images.ServeHTTP(recorded, r)
			w.Header().Set("Location", storage.URL+recorded.Header().Get("Location"))
			w.WriteHeader(recorded.Code)
		default:
			images.ServeHTTP(w, r)
		}
	})

	client := NewClient(nil, httpproxy.Config{}, func(string) bool { return true })
	defer client.Close()
	repository, err := client.Repository(strings.Replace(hostOf(registry), "127.0.0.1", "localhost", 1), "acme/api")
	if err != nil {
		t.Fatal(err)
	}

	image, err := random.Image(100, 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.Push(repository.Tag("1"), image, remote.WithContext(t.Context()), remote.WithTransport(client)); err != nil {
		t.Error(err)
	}
}

func TestMayReferTo(t *testing.T) {
	for _, test := range []struct {
		registry, target string
		want             bool
	}{
		{"10.0.0.5", "10.0.0.5", true},
		{"10.0.0.5", "192.168.1.2", true},
		{"127.0.0.1", "127.0.0.1", true},
		{"127.0.0.1", "10.0.0.5", true},
		{"10.0.0.5", "127.0.0.1", false},
		{"10.0.0.5", "169.254.1.1", false},
		{"192.0.2.1", "10.0.0.5", false},
		{"192.0.2.1", "192.0.2.1", false},
	} {
		if got := mayReferTo(netip.MustParseAddr(test.registry), netip.MustParseAddr(test.target)); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}
