package pullcache

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	memory "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

const layerSize = 100 << 10

var (
	anonymous   registry.Login
	storedLogin = registry.Login{Username: "stored", Password: "password-of-stored"}
	ownLogin    = registry.Login{Username: "own", Password: "password-of-own"}
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// network maps HOST:PORT to servers on loopback. No other address can be reached.
type network struct {
	t         testing.TB
	authority *authority
	servers   sync.Map
}

func newNetwork(t testing.TB) *network {
	authority, err := newAuthority()
	must(t, err)
	return &network{t: t, authority: authority}
}

// serve serves a URL such as https://registry.test:443.
func (n *network) serve(address string, handler http.Handler) {
	u, err := url.Parse(address)
	must(n.t, err)
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	n.t.Cleanup(server.Close)
	n.servers.Store(u.Host, server.Listener.Addr().String())
	if u.Scheme == "http" {
		server.Start()
		return
	}

	cert, err := n.authority.issue(u.Hostname())
	must(n.t, err)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	server.StartTLS()
}

func (n *network) dial(ctx context.Context, _, address string) (net.Conn, error) {
	local, ok := n.servers.Load(address)
	if !ok {
		return nil, fmt.Errorf("no server at %s", address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", local.(string))
}

// fakeRegistry lets anyone pull public/*, and anyone with a login do anything. Only ownLogin has access to own/*.
type fakeRegistry struct {
	content http.Handler
	realm   string // empty for basic authentication
	storage string // the URL to which downloads are redirected, if any

	sent atomic.Int64 // bytes of blobs
	user atomic.Value // of the last accepted request
}

func newRegistry() *fakeRegistry {
	return &fakeRegistry{content: memory.New(memory.Logger(log.New(io.Discard, "", 0)))}
}

// withRegistries runs a test for each kind of registry, which is at registry.test.
func withRegistries(t *testing.T, test func(*testing.T, *network, *fakeRegistry)) {
	for _, kind := range []string{"basic", "token"} {
		t.Run(kind, func(t *testing.T) {
			n, f := newNetwork(t), newRegistry()
			if kind == "token" {
				f.realm = "https://auth.test/token"
				f.storage = "https://storage.test"
				n.serve("https://auth.test:443", http.HandlerFunc(serveFakeToken))
				n.serve("https://storage.test:443", http.HandlerFunc(f.serveStorage))
			}
			n.serve("https://registry.test:443", f)
			test(t, n, f)
		})
	}
}

func basicUser(r *http.Request) (user string, ok bool) {
	user, password, sent := r.BasicAuth()
	return user, !sent || password == "password-of-"+user
}

func serveFakeToken(w http.ResponseWriter, r *http.Request) {
	user, ok := basicUser(r)
	if !ok {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	_, _ = fmt.Fprintf(w, `{"token": "token-of-%s"}`, user)
}

func (f *fakeRegistry) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	user, ok := basicUser(r)
	challenge := `Basic realm="test"`
	if f.realm != "" {
		user, ok = strings.CutPrefix(r.Header.Get("Authorization"), "Bearer token-of-")
		challenge = fmt.Sprintf(`Bearer realm=%q,service="test"`, f.realm)
	}

	isPublic := strings.HasPrefix(r.URL.Path, "/v2/public/") && (r.Method == http.MethodGet || r.Method == http.MethodHead)
	ofOtherUser := strings.HasPrefix(r.URL.Path, "/v2/own/") && user != "own"
	if !ok || user == "" && !isPublic || ofOtherUser {
		w.Header().Set("WWW-Authenticate", challenge)
		registry.WriteError(w, http.StatusUnauthorized, "UNAUTHORIZED", "no access")
		return
	}

	f.user.Store(user)
	w.Header().Set("Set-Cookie", "session=token-of-"+user)
	if f.storage != "" && r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/") {
		http.Redirect(w, r, f.storage+r.URL.Path+"?signature=token-of-"+user, http.StatusTemporaryRedirect)
		return
	}
	f.serveContent(w, r)
}

func (f *fakeRegistry) serveStorage(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "" { // as S3 does
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	f.serveContent(w, r)
}

func (f *fakeRegistry) serveContent(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet && path.Base(path.Dir(r.URL.Path)) == "blobs" {
		w = countingWriter{w, &f.sent}
	}
	f.content.ServeHTTP(w, r)
}

type countingWriter struct {
	http.ResponseWriter
	sent *atomic.Int64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.sent.Add(int64(len(p)))
	return w.ResponseWriter.Write(p)
}

func newImage(t testing.TB) v1.Image {
	image, err := random.Image(layerSize, 1)
	must(t, err)
	return image
}

// add stores a new image under a name such as acme/api:1, and returns the digest of its layer.
func (f *fakeRegistry) add(t testing.TB, repositoryAndTag string) string {
	server := httptest.NewServer(f.content)
	defer server.Close()
	image := newImage(t)
	must(t, remote.Write(reference(t, server.Listener.Addr().String()+"/"+repositoryAndTag), image))

	manifest, err := image.Manifest()
	must(t, err)
	return manifest.Layers[0].Digest.String()
}

func reference(t testing.TB, image string) name.Reference {
	ref, err := name.ParseReference(image)
	must(t, err)
	return ref
}

// job is a client of its own proxy.
type job struct {
	t         testing.TB
	proxy     *Proxy
	url       string
	transport *http.Transport
}

// startJob starts a proxy that trusts the network's authority.
func (n *network) startJob(cfg Config) *job {
	cfg.Roots = tlstrust.Join(cfg.Roots, n.authority.pem())
	proxy, err := New(cfg)
	must(n.t, err)
	for _, transport := range []*http.Transport{proxy.remote.Transport, proxy.services.Transport, proxy.others} {
		transport.DialContext = n.dial
	}
	server := httptest.NewServer(proxy)
	n.t.Cleanup(server.Close)

	j := &job{t: n.t, proxy: proxy, url: server.URL, transport: tlstrust.NewPinnedTransport(proxy.Authority())}
	j.transport.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: server.Listener.Addr().String()})
	n.t.Cleanup(j.transport.CloseIdleConnections)
	return j
}

func (j *job) options(login registry.Login) []remote.Option {
	return []remote.Option{
		remote.WithTransport(j.transport), remote.WithAuth(login.Authenticator()), remote.WithContext(j.t.Context()),
		remote.WithRetryStatusCodes(),
	}
}

// pull reads and verifies an image. Like dockerd, it begins with GET /v2/.
func (j *job) pull(image string, login registry.Login) error {
	pulled, err := remote.Image(reference(j.t, image), j.options(login)...)
	if err != nil {
		return err
	}
	if _, err := pulled.ConfigFile(); err != nil {
		return err
	}

	layers, err := pulled.Layers()
	if err != nil {
		return err
	}
	layer, err := layers[0].Compressed()
	if err != nil {
		return err
	}
	defer func() { _ = layer.Close() }()
	_, err = io.Copy(io.Discard, layer)
	return err
}

func (j *job) push(image string, login registry.Login) error {
	return remote.Write(reference(j.t, image), newImage(j.t), j.options(login)...)
}

// response is a complete response. err is the error of reading its body.
type response struct {
	code         int
	status, body string
	header       http.Header
	err          error
}

// send sends one request, such as "GET https://registry.test/v2/", with headers as pairs of a name and a value.
func (j *job) send(request string, headers ...string) response {
	j.t.Helper()
	method, address, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(j.t.Context(), method, address, nil)
	must(j.t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host")

	resp, err := j.transport.RoundTrip(req)
	if err != nil {
		return response{err: err}
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	return response{code: resp.StatusCode, status: resp.Status, body: string(body), header: resp.Header, err: err}
}

func withLogin(dir, host string) Config {
	return Config{Dir: dir, Access: registry.Access{Logins: map[string]registry.Login{host: storedLogin}}}
}

func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}
