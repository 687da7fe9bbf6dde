package sched

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// fakeTLSConn makes a plain connection look like a TLS one. The test is not about authentication.
type fakeTLSConn struct{ net.Conn }

func (fakeTLSConn) Handshake() error { return nil }

func (fakeTLSConn) ConnectionState() tls.ConnectionState { return tls.ConnectionState{} }

type fakeTLSListener struct{ *bufconn.Listener }

func (l fakeTLSListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return fakeTLSConn{c}, err
}

// freezableConn simulates the connection of a process that gets suspended: it stays open but is no longer read.
type freezableConn struct {
	fakeTLSConn
	frozen <-chan struct{}
	once   sync.Once
	closed chan struct{}
}

func (c *freezableConn) Read(p []byte) (int, error) {
	n, err := c.fakeTLSConn.Read(p)
	select {
	case <-c.frozen:
		<-c.closed
		return 0, net.ErrClosed
	default:
		return n, err
	}
}

func (c *freezableConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.fakeTLSConn.Close()
}

// fixedLeader is a cluster whose leader never changes.
type fixedLeader struct{}

func (fixedLeader) Leader() (fsm.NodeID, bool) { return "leader", true }

func (fixedLeader) Changed() <-chan struct{} { return nil }

// sendNotifier signals each Send before performing it.
type sendNotifier struct {
	link.Handler
	sends chan struct{}
}

func (n sendNotifier) Serve(ctx context.Context, id fsm.NodeID, s link.Stream) error {
	return n.Handler.Serve(ctx, id, notifyingStream{s, n.sends})
}

type notifyingStream struct {
	link.Stream
	sends chan<- struct{}
}

func (s notifyingStream) Send(d *link.Down) error {
	s.sends <- struct{}{}
	return s.Stream.Send(d)
}

// gRPC closes a frozen node's connection only after 15 s. The end of leadership must not wait for that: returning
// from Serve also unblocks a gRPC Send.
func TestLeadershipEndsWhileNodeIsFrozen(t *testing.T) {
	l := newFakeLog()
	d := newDispatcher(l)
	listener := bufconn.Listen(4 << 10)
	sends := make(chan struct{}, 16)
	server, err := link.NewServer(sendNotifier{d, sends}, func(net.Conn) string { return "n1" })
	if err != nil {
		t.Fatal(err)
	}
	frozen := make(chan struct{})
	client, err := link.NewClient(link.ClientConfig{
		Leaders: fixedLeader{}, Log: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context, _ fsm.NodeID) (net.Conn, error) {
			c, err := listener.DialContext(ctx)
			return &freezableConn{fakeTLSConn: fakeTLSConn{c}, frozen: frozen, closed: make(chan struct{})}, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	leaderCtx, resign := context.WithCancel(ctx)
	leadErr := make(chan error, 1)
	wg.Go(func() { leadErr <- d.Lead(leaderCtx) })
	wg.Go(func() {
		if err := server.Run(ctx, fakeTLSListener{listener}); err != nil {
			t.Error(err)
		}
	})
	wg.Go(func() {
		_ = client.Run(ctx, func(ctx context.Context, s link.NodeStream) error {
			h := hello("n1", 1)
			if err := s.Send(&link.Up{Hello: &h}); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		})
	})

	<-sends
	close(frozen)
	// Send more than gRPC and the connection can buffer, so that the next Send blocks.
	for _, sha := range []string{"aaaa", "bbbb"} {
		if err := l.push(ctx, fsm.Commit{Repo: "acme/api", SHA: sha, Message: strings.Repeat("x", 1<<20)}); err != nil {
			t.Fatal(err)
		}
		<-sends
	}
	resign()
	select {
	case err := <-leadErr:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the leadership did not end")
	}
}
