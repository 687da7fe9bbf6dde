package https_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/node/https"
	"github.com/codepr/narwhal/internal/testing/acmetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testServer is a running Server whose API responds with the request's protocol.
type testServer struct {
	*https.Server
	addr, plainAddr string
	ca              atomic.Pointer[[2][]byte]
	clockOffset     atomic.Int64
	reloaded        chan struct{} // receives a value when the server logs that it has reloaded its files
}

// Write receives the server's log, one record at a time.
func (s *testServer) Write(record []byte) (int, error) {
	if strings.Contains(string(record), "reloaded the TLS certificate") {
		select {
		case s.reloaded <- struct{}{}:
		default:
		}
	}
	return len(record), nil
}

func (s *testServer) now() time.Time { return time.Now().Add(time.Duration(s.clockOffset.Load())) }

// rotateCA replaces the CA, and returns a pool with the new one.
func (s *testServer) rotateCA(t *testing.T) *x509.CertPool {
	cert, key := acmetest.NewCA(t)
	s.ca.Store(&[2][]byte{cert, key})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(tlstrust.Encode(cert)))
	return roots
}

func start(t *testing.T, cfg https.Config) (*testServer, *x509.CertPool) {
	s := &testServer{reloaded: make(chan struct{}, 1)}
	roots := s.rotateCA(t)
	var err error
	s.Server, err = https.New(cfg, https.Deps{
		CA:    func() (cert, key []byte) { ca := s.ca.Load(); return ca[0], ca[1] },
		Hosts: []string{"Rack-1", "::", "", "not a name"}, Log: slog.New(slog.NewTextHandler(s, nil)),
	})
	must(t, err)
	s.SetClock(s.now)
	port, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	s.addr, s.plainAddr = port.Addr().String(), plain.Addr().String()
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "API "+r.Proto) })
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		err := s.Run(t.Context(), port, plain, api, func(ctx context.Context, ln net.Listener) error {
			srv := &http.Server{Handler: api, ErrorLog: log.New(io.Discard, "", 0)}
			context.AfterFunc(ctx, func() { _ = srv.Close() })
			_ = srv.Serve(ln)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
	return s, roots
}

func (s *testServer) handshake(name string, roots *x509.CertPool) error {
	conn, err := tls.Dial("tcp", s.addr, &tls.Config{ServerName: name, RootCAs: roots, Time: s.now})
	if err != nil {
		return err
	}
	return conn.Close()
}

func TestCertificateFromClusterCA(t *testing.T) {
	s, roots := start(t, https.Config{Names: []string{"ci.test", "10.1.2.3"}})
	silent, err := net.Dial("tcp", s.addr) // it must not delay other connections
	must(t, err)
	defer silent.Close()
	for _, name := range []string{"ci.test", "10.1.2.3", "rack-1", "localhost", "127.0.0.1", tlstrust.NodeName} {
		must(t, s.handshake(name, roots))
	}
	if s.handshake("other.test", roots) == nil {
		t.Error("the certificate is valid for any name")
	}
	for _, offset := range []time.Duration{200 * 24 * time.Hour, -48 * time.Hour} {
		s.clockOffset.Store(int64(offset))
		must(t, s.handshake("ci.test", roots))
	}
	must(t, s.handshake("ci.test", s.rotateCA(t)))
	if s.handshake("ci.test", roots) == nil {
		t.Error("the certificate is still from the old CA")
	}
}

func TestPlainHTTP(t *testing.T) {
	s, roots := start(t, https.Config{})
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	for _, tt := range []struct{ method, url, token, want string }{
		{"GET", "https://" + s.addr + "/builds", "t", "200 OK  API HTTP/2.0"},
		{"GET", "http://" + s.addr + "/readyz", "", "200 OK  API"},
		{"GET", "http://" + s.addr + "/builds?a=b", "", "302 Found https://" + s.addr + "/builds?a=b "},
		{"GET", "http://" + s.plainAddr + "//other.test", "", "302 Found https://" + s.addr + "//other.test "},
		{"GET", "http://" + s.addr + "/builds", "t", "requires HTTPS: use https://" + s.addr},
		{"POST", "http://" + s.plainAddr + "/hooks/github", "", "400 Bad Request"},
	} {
		req, err := http.NewRequestWithContext(t.Context(), tt.method, tt.url, nil)
		must(t, err)
		if tt.token != "" {
			req.Header.Set("Authorization", "Bearer "+tt.token)
		}
		resp, err := transport.RoundTrip(req)
		must(t, err)
		body, err := io.ReadAll(resp.Body)
		must(t, err)
		if got := resp.Status + " " + resp.Header.Get("Location") + " " + string(body); !strings.Contains(got, tt.want) {
			t.Errorf("%s %s: got %q, want %q", tt.method, tt.url, got, tt.want)
		}
	}
}

func TestFilesAreReloaded(t *testing.T) {
	first, second := acmetest.NewCertificate(t, "ci.test"), acmetest.NewCertificate(t, "ci.test")
	s, clusterRoots := start(t, https.Config{CertFile: first.CertFile, KeyFile: first.KeyFile})
	must(t, s.handshake(tlstrust.NodeName, clusterRoots))

	must(t, os.Rename(second.CertFile, first.CertFile))
	if _, err := s.FileCertificate(); err == nil {
		t.Error("the key that does not match is not reported")
	}
	must(t, s.handshake("ci.test", first.Roots))

	key, err := os.ReadFile(second.KeyFile)
	must(t, err)
	must(t, os.WriteFile(first.KeyFile, []byte("\ufeff"+strings.ReplaceAll(string(key), "\n", "\r\n")), 0o600))
	select {
	case <-s.reloaded:
	case <-time.After(time.Minute):
		t.Fatal("the files were not reloaded")
	}
	must(t, s.handshake("ci.test", second.Roots))
}

func TestLoadKeyPairErrors(t *testing.T) {
	a, b := acmetest.NewCertificate(t), acmetest.NewCertificate(t)
	must(t, os.WriteFile(b.CAFile, []byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\n"), 0o600))
	for _, tt := range []struct{ cert, key, want string }{
		{a.KeyFile, a.CertFile, "no certificate found"},
		{a.CertFile, b.KeyFile, "does not match"},
		{a.CertFile, b.CAFile, "is encrypted"},
		{a.CertFile, a.KeyFile + "x", "--tls-key: open"},
	} {
		if _, err := https.LoadKeyPair(tt.cert, tt.key); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("got %v, want an error with %q", err, tt.want)
		}
	}
}
