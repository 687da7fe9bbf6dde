package gateway

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/internal/worker/tunnel"
)

func TestHandshakesComputeInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, computing := tunnel.NewKey([]byte("secret")), make(slots, 1)
		config := tunnel.ServerTLS(func() []tunnel.Key { return []tunnel.Key{key} })
		results := make(chan error, 2)
		accept := func() net.Conn {
			client, server := net.Pipe()
			go func() {
				_, err := handshake(t.Context(), server, config, computing)
				results <- err
			}()
			return client
		}
		stalled := accept()
		if _, err := stalled.Write([]byte{22}); err != nil { // the first byte of a handshake
			t.Fatal(err)
		}
		synctest.Wait()
		if len(computing) != 0 {
			t.Fatal("a handshake that waits for its client holds a slot")
		}

		release, _ := computing.acquire(t.Context())
		_, private, _ := ed25519.GenerateKey(nil)
		cert, err := tunnel.SelfSigned(private)
		if err != nil {
			t.Fatal(err)
		}
		client := tls.Client(accept(), tunnel.ClientTLS(key.Pin(), private, cert))
		go func() { _ = client.HandshakeContext(t.Context()) }() // the server's result is checked
		synctest.Wait()
		if len(results) != 0 {
			t.Fatalf("a handshake ended without a slot: %v", <-results)
		}
		release()
		if err := <-results; err != nil {
			t.Fatal(err)
		}
		if err := <-results; err == nil {
			t.Error("the stalled handshake succeeded")
		}
		if len(computing) != 0 {
			t.Error("a slot was not released")
		}
	})
}

func TestOnlyCompleteOpeningsTakeASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		openings, admitted := make(slots, 1), make(chan func(), 4)
		forward := func(path string, body io.Reader) int {
			go func() {
				r := httptest.NewRequestWithContext(ctx, http.MethodPost, path, body)
				if release, err := awaitForwarding(httptest.NewRecorder(), r, openings); err == nil {
					admitted <- release
				}
			}()
			synctest.Wait()
			return len(admitted)
		}
		stalled, sender := io.Pipe()
		defer func() { _ = sender.CloseWithError(io.ErrUnexpectedEOF) }()
		for _, c := range []struct {
			name, path string
			body       io.Reader
			want       int
		}{
			{"a join whose body has not arrived", tunnel.JoinCall.Path, stalled, 0},
			{"the first stream", tunnel.StreamPath, nil, 1},
			{"the second stream", tunnel.StreamPath, nil, 1},
			{"a log", tunnel.LogCall.Path, nil, 2},
		} {
			if got := forward(c.path, c.body); got != c.want {
				t.Fatalf("after %s, %d requests are admitted, want %d", c.name, got, c.want)
			}
		}
		(<-admitted)()
		synctest.Wait()
		if len(admitted) != 2 {
			t.Error("the second stream still waits")
		}
	})
}
