package registrytest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/moby/moby/api/types/network"
	docker "github.com/moby/moby/client"
	"golang.org/x/crypto/bcrypt"

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/acmetest"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// The credentials of a Distribution.
const (
	User     = "ci"
	Password = "registry-password-1f6c"
)

// Distribution is Debian's docker-registry, for tests that push. It has four addresses, and requires User and Password
// at each. It starts with the image base:1, which has busybox.
type Distribution struct {
	Secure string // on Docker's default bridge, where containers reach it, with a certificate from CA
	Token  string // like Secure, but clients exchange their password for a token
	Plain  string // on that bridge, without TLS
	Local  string // on loopback, where the engine does not require TLS
	CAFile string
	CA     string // PEM

	sent atomic.Int64
}

// TakeSent returns the number of bytes that the registry has sent since the last call.
func (d *Distribution) TakeSent() int64 { return d.sent.Swap(0) }

// NewDistribution runs a registry until the test ends, and then removes its images from the Docker engine.
func NewDistribution(t testing.TB) *Distribution {
	t.Helper()
	needs.Packages(t, "docker", "busybox", "registry")
	handler, stop, err := startDistribution(t.Context())
	must(t, err)
	t.Cleanup(func() { must(t, stop()) })
	gateway := bridgeGateway(t)
	cert := acmetest.NewCertificate(t, gateway)
	pair, err := tls.LoadX509KeyPair(cert.CertFile, cert.KeyFile)
	must(t, err)
	ca, err := os.ReadFile(cert.CAFile)
	must(t, err)
	d := &Distribution{CAFile: cert.CAFile, CA: string(ca)}
	d.Secure = d.serve(t, handler, gateway, &tls.Config{Certificates: []tls.Certificate{pair}})
	d.Token = d.serve(t, withTokens(handler), gateway, &tls.Config{Certificates: []tls.Certificate{pair}})
	d.Plain = d.serve(t, handler, gateway, nil)
	d.Local = d.serve(t, handler, "127.0.0.1", nil)
	t.Cleanup(func() { must(t, removePulledImages(d.Local)) })
	d.pushBase(t)
	return d
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startDistribution starts docker-registry on a Unix socket, and returns a proxy for it.
func startDistribution(ctx context.Context) (proxy http.Handler, stop func() error, err error) {
	dir, err := os.MkdirTemp("", "registry") // the path of t.TempDir can be too long for a socket
	if err != nil {
		return nil, nil, err
	}
	hash, err := bcrypt.GenerateFromPassword([]byte(Password), bcrypt.MinCost)
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, "users"), fmt.Appendf(nil, "%s:%s\n", User, hash), 0o600),
		os.WriteFile(filepath.Join(dir, "config.yml"), fmt.Appendf(nil, `version: 0.1
storage: {filesystem: {rootdirectory: %[1]s/data}}
auth: {htpasswd: {realm: test, path: %[1]s/users}}
http: {net: unix, addr: %[1]s/socket}
`, dir), 0o600))
	ctx, cancel := context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, "docker-registry", "serve", filepath.Join(dir, "config.yml"))
	stop = func() error {
		cancel()
		_ = cmd.Wait() // the error only reports the signal
		return os.RemoveAll(dir)
	}
	if err = errors.Join(err, cmd.Start()); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%w; run scripts/deps.sh registry", err), stop())
	}
	return socketProxy(filepath.Join(dir, "socket")), stop, nil
}

// socketProxy returns a proxy for a server on a Unix socket.
func socketProxy(socket string) http.Handler {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for { // the registry may still be starting
			conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
			if err == nil || !backoff.Sleep(ctx, 10*time.Millisecond) {
				return conn, err
			}
		}
	}
	return &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetXForwarded()
			r.Out.URL.Scheme, r.Out.URL.Host = "http", "registry"
		},
	}
}

// withTokens puts a token server in front of a registry that requires a password. Its tokens are the encoded logins.
func withTokens(registry http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token, hasToken := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
		switch {
		case r.URL.Path == "/token":
			user, password, _ := r.BasicAuth()
			login := cmp.Or(user, r.FormValue("username")) + ":" + cmp.Or(password, r.FormValue("password"))
			_, _ = fmt.Fprintf(w, `{"token": %[1]q, "access_token": %[1]q}`, base64.StdEncoding.EncodeToString([]byte(login)))
		case hasToken:
			r.Header.Set("Authorization", "Basic "+token)
			registry.ServeHTTP(w, r)
		default:
			w.Header().Set("WWW-Authenticate", `Bearer realm="https://`+r.Host+`/token",service="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
}

// bridgeGateway returns the host's address on Docker's default bridge.
func bridgeGateway(t testing.TB) string {
	c, err := docker.New(docker.FromEnv)
	must(t, err)
	defer func() { _ = c.Close() }()
	bridge, err := c.NetworkInspect(t.Context(), network.NetworkBridge, docker.NetworkInspectOptions{})
	must(t, err)
	if len(bridge.Network.IPAM.Config) == 0 {
		t.Fatal("the default bridge has no subnet")
	}
	config := bridge.Network.IPAM.Config[0]
	return cmp.Or(config.Gateway, config.Subnet.Masked().Addr().Next()).String() // an engine may omit it
}

// serve serves handler on a free port of ip, and returns the address. config is nil for plain HTTP.
func (d *Distribution) serve(t testing.TB, handler http.Handler, ip string, config *tls.Config) string {
	listener, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	must(t, err)
	server := &httptest.Server{Listener: countingListener{listener, &d.sent}, TLS: config, Config: &http.Server{
		Handler: handler, ErrorLog: log.New(io.Discard, "", 0), ReadHeaderTimeout: time.Minute,
	}}
	if config != nil {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return listener.Addr().String()
}

func (d *Distribution) reference(t testing.TB, image string) name.Reference {
	ref, err := name.ParseReference(d.Local + "/" + image)
	must(t, err)
	return ref
}

func login() remote.Option { return remote.WithAuth(&authn.Basic{Username: User, Password: Password}) }

// Get returns the manifest of an image such as "acme/api:1", or an error if it does not exist.
func (d *Distribution) Get(t testing.TB, image string) (*remote.Descriptor, error) {
	return remote.Get(d.reference(t, image), login(), remote.WithContext(t.Context()))
}

// ForeignPlatform is the second platform of base:1, beside the host's. Its programs run on no host.
const ForeignPlatform = "linux/s390x"

func (d *Distribution) pushBase(t testing.TB) {
	busybox, err := os.ReadFile("/bin/busybox")
	must(t, err)
	var index v1.ImageIndex = empty.Index
	for arch, program := range map[string][]byte{runtime.GOARCH: busybox, "s390x": []byte("\x7fELF")} {
		image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
			OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: []string{"PATH=/bin"}},
		})
		must(t, err)
		layer, err := busyboxLayer(t.Context(), program)
		must(t, err)
		image, err = mutate.AppendLayers(image, layer)
		must(t, err)
		platform := &v1.Platform{OS: "linux", Architecture: arch}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}})
	}
	must(t, remote.WriteIndex(d.reference(t, "base:1"), index, login(), remote.WithContext(t.Context())))
}

func busyboxLayer(ctx context.Context, program []byte) (v1.Layer, error) {
	applets, err := exec.CommandContext(ctx, "/bin/busybox", "--list").Output()
	var data bytes.Buffer
	w := tar.NewWriter(&data)
	errs := []error{
		err, w.WriteHeader(&tar.Header{Name: "bin/", Mode: 0o755}),
		w.WriteHeader(&tar.Header{Name: "bin/busybox", Mode: 0o755, Size: int64(len(program))}),
	}
	_, err = w.Write(program)
	for applet := range strings.FieldsSeq(string(applets)) {
		if applet != "busybox" {
			errs = append(errs, w.WriteHeader(&tar.Header{Name: "bin/" + applet, Typeflag: tar.TypeSymlink, Linkname: "busybox"}))
		}
	}
	if err := errors.Join(append(errs, err, w.Close())...); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data.Bytes())), nil })
}
