package tunnel

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/link"
)

func apiSecret(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

func TestParseToken(t *testing.T) {
	text, digest := NewToken(apiSecret(1))
	for _, saved := range []string{text, " " + text + "\r\n", strings.ToUpper(text)} {
		token, err := ParseToken(saved)
		if err != nil || !bytes.Equal(token.Digest(), digest) || token.Pin != NewKey(apiSecret(1)).Pin() {
			t.Errorf("%q: got %+v, %v", saved, token, err)
		}
	}
	secret := text[strings.LastIndex(text, "-")+1:][:20]
	for _, bad := range []string{"", text[:len(text)-2], text + "-a", "NWL1" + text[4:], text[5:], text + "\n" + text} {
		if _, err := ParseToken(bad); err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("%q: got error %v, want one without the secret", bad, err)
		}
	}
}

func newWorkerKey(t *testing.T) (ed25519.PublicKey, ed25519.PrivateKey) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return public, private
}

func TestVerify(t *testing.T) {
	public, private := newWorkerKey(t)
	key, caller, issued := NewKey(apiSecret(1)), Caller{Key: public, Token: "0123456789abcdef"}, time.Unix(1<<30, 0)
	parse := func(der []byte, err error) *x509.Certificate {
		cert, parseErr := x509.ParseCertificate(der)
		if err := errors.Join(err, parseErr); err != nil {
			t.Fatal(err)
		}
		return cert
	}
	own := parse(key.Issue(caller, issued))
	for name, c := range map[string]struct {
		cert *x509.Certificate
		at   time.Duration
		want bool
	}{
		"valid":             {own, CertLifetime - time.Second, true},
		"on a slow clock":   {own, -24 * time.Hour, true},
		"expired":           {own, CertLifetime + time.Second, false},
		"of another key":    {parse(NewKey(apiSecret(2)).Issue(caller, issued)), 0, false},
		"signed by itself":  {parse(Key{private: private}.Issue(caller, issued)), 0, false},
		"before it has one": {parse(SelfSigned(private)), 0, false},
	} {
		got, ok := key.Verify(c.cert)
		ok = ok && !got.Expired(issued.Add(c.at))
		if ok != c.want || ok && got.ID() != caller.ID() {
			t.Errorf("%s: got %+v, %t", name, got, ok)
		}
	}
	if id := caller.ID(); !id.IsWorker() || id == WorkerID(public, "fedcba9876543210") {
		t.Errorf("ID %s is not a worker's, or does not depend on the token", id)
	}
}

func TestWorkerAcceptsOnlyItsCluster(t *testing.T) {
	current, retired := NewKey(apiSecret(1)), NewKey(apiSecret(2))
	_, private := newWorkerKey(t)
	cert, err := SelfSigned(private)
	if err != nil {
		t.Fatal(err)
	}
	for pin, want := range map[string]error{current.Pin(): nil, retired.Pin(): nil, NewKey(apiSecret(3)).Pin(): ErrWrongCluster} {
		ln, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		served := make(chan struct{})
		go func() {
			defer close(served)
			if conn, err := ln.Accept(); err == nil {
				_ = tls.Server(conn, ServerTLS(func() []Key { return []Key{current, retired} })).HandshakeContext(t.Context())
				_ = conn.Close()
			}
		}()
		conn, err := (&tls.Dialer{Config: ClientTLS(pin, private, cert)}).DialContext(t.Context(), "tcp", ln.Addr().String())
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		<-served
		if err == nil {
			_ = conn.Close()
		}
		_ = ln.Close()
	}
}

func TestStream(t *testing.T) {
	workerEnd, leaderEnd := net.Pipe()
	worker, leader := WorkerEnd(workerEnd), LeaderEnd(leaderEnd)
	defer leader.Close()
	go func() {
		defer worker.Close()
		_ = worker.Send(&Up{Link: &link.Up{Beat: &link.Beat{Seq: 7}}, Stop: Drain})
		_, _ = workerEnd.Write([]byte{0, 0x10, 0, 0})
	}()
	if up, err := leader.Recv(); err != nil || up.Link.Beat.Seq != 7 || up.Stop != Drain {
		t.Fatalf("got %+v, %v", up, err)
	}
	if _, err := leader.Recv(); err == nil || !strings.Contains(err.Error(), "limit") {
		t.Errorf("a message of 1 MiB: got %v", err)
	}
}

func TestServeEndsAWriteToAVanishedWorker(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	listener, writing := NewListener(), make(chan struct{})
	workerEnd, nodeEnd := net.Pipe()
	defer workerEnd.Close()
	go func() {
		listener.Add(ctx, nodeEnd)
		_, _ = Upgrade(t.Context(), workerEnd, AnyNode, GitPath) // and it reads nothing more
		<-writing
		cancel()
	}()
	listener.Serve(ctx, &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, err := Accept(w, r)
		close(writing)
		if err == nil {
			_, err = conn.Write([]byte("pack"))
		}
		if !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("got %v, want a closed connection", err)
		}
	})})
}
