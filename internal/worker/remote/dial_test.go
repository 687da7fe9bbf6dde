package remote

import (
	"bytes"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

func TestDialExplainsWrongServers(t *testing.T) {
	token, _ := tunnel.NewToken(bytes.Repeat([]byte{1}, 32))
	for want, handler := range map[string]http.HandlerFunc{
		"headers Upgrade and Connection": func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del("Upgrade") // as nginx does by default
			_, _ = tunnel.Accept(w, r)
		},
		"https://ci.example.com/": http.RedirectHandler("https://ci.example.com/", http.StatusMovedPermanently).ServeHTTP,
		"the cluster port":        func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"check --join":            http.NotFound,
		"502 no upstream":         func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no upstream", http.StatusBadGateway) },
	} {
		server := httptest.NewTLSServer(handler)
		c, err := NewClient(ClientConfig{URLs: []string{server.URL}, Token: token, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.dial(t.Context()); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), server.URL) {
			t.Errorf("got %v, want an error with the URL and %q", err, want)
		}
		server.Close()
	}
}

// Each URL is preferred in turn, and that of --join is never later than second.
func TestPreferNext(t *testing.T) {
	c := &Client{cfg: ClientConfig{URLs: []string{"join"}}, identity: identity{Welcome: tunnel.Welcome{Nodes: []string{"a", "join", "b"}}}}
	c.peers, c.preferred = peer.New(gateways{c}), "join"
	for _, want := range []string{"join a b", "a join b", "b join a", "join a b"} {
		if got := strings.Join(c.urls(), " "); got != want {
			t.Errorf("got the order %q, want %q", got, want)
		}
		c.preferNext()
	}
}

// serveKey starts a server that completes the handshakes of tunnels with the gateway key of an API secret.
func serveKey(t *testing.T, apiSecret string) *httptest.Server {
	config := tunnel.ServerTLS(func() []tunnel.Key { return []tunnel.Key{tunnel.NewKey([]byte(apiSecret))} })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, err := tunnel.Accept(w, r); err == nil {
			_ = tls.Server(conn, config).HandshakeContext(t.Context())
			_ = conn.Close()
		}
	}))
	t.Cleanup(server.Close)
	return server
}

func TestDialRejectsTheTokensKeyAfterARotation(t *testing.T) {
	token, _ := tunnel.NewToken([]byte("first"))
	exposed := serveKey(t, "first")
	current := serveKey(t, "rotated")
	c, err := NewClient(ClientConfig{URLs: []string{exposed.URL}, Token: token, Dir: t.TempDir()})
	if err == nil {
		nodes := []string{exposed.URL, current.URL}
		err = c.setWelcome(tunnel.Welcome{Pin: tunnel.NewKey([]byte("rotated")).Pin(), Cert: c.cert, Nodes: nodes})
	}
	if err != nil {
		t.Fatal(err)
	}

	conn, err := c.dial(t.Context())
	if err != nil || c.preferred != current.URL {
		t.Fatalf("connected to %q, want %q: %v", c.preferred, current.URL, err)
	}
	_ = conn.Close()

	current.Close()
	for range 3 {
		_, err := c.dial(t.Context())
		if err == nil || !strings.Contains(err.Error(), c.cfg.Dir) {
			t.Errorf("got %v, want an error that names the directory to delete", err)
		}
		if errors.Is(err, tunnel.ErrWrongCluster) {
			t.Errorf("%v would end a join, although a node may return", err)
		}
	}
}
