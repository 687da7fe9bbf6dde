package gateway

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/link"
)

// bufferConn is a connection whose reads return the earlier writes of both ends. It never blocks.
type bufferConn struct {
	net.Conn
	buffer bytes.Buffer
}

func (c *bufferConn) Read(p []byte) (int, error)     { return c.buffer.Read(p) }
func (c *bufferConn) Write(p []byte) (int, error)    { return c.buffer.Write(p) }
func (*bufferConn) SetReadDeadline(time.Time) error  { return nil }
func (*bufferConn) SetWriteDeadline(time.Time) error { return nil }

// leaderFixture is a leader's gateway, and a worker that has a certificate.
type leaderFixture struct {
	t      *testing.T
	state  *fsm.State
	caller tunnel.Caller
	stream *stream                                // from the last hello
	worker *tunnel.Stream[tunnel.Up, tunnel.Down] // its other end
}

func newLeaderFixture(t *testing.T) *leaderFixture {
	token := fsm.WorkerToken{Name: "office", Digest: make([]byte, 32), Trust: []fsm.TrustLevel{fsm.TrustFork}}
	f := &leaderFixture{t: t, state: fsm.New(), caller: tunnel.Caller{Token: token.ID(), Expires: time.Now().Add(time.Hour)}}
	f.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	f.must(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &token}})
	return f
}

func (f *leaderFixture) propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	next, results := fsm.Apply(f.state, f.state.Index()+1, 1, []fsm.Command{c})
	f.state = next
	return results[0], results[0].Err
}

func (f *leaderFixture) must(c fsm.Command) {
	f.t.Helper()
	if _, err := f.propose(f.t.Context(), c); err != nil {
		f.t.Fatal(err)
	}
}

// hello opens a stream. If the gateway accepts the hello, it registers the worker, as the dispatcher does.
func (f *leaderFixture) hello(claimed fsm.Node, hadJob bool) error {
	f.t.Helper()
	g := New(Deps{State: func() *fsm.State { return f.state }, Propose: f.propose, Leading: func() bool { return true }})
	ctx, conn := context.WithValue(f.t.Context(), callerKey{}, f.caller), &bufferConn{}
	f.stream = &stream{g: g, ctx: ctx, wire: tunnel.LeaderEnd(conn), id: f.caller.ID(), tokenID: f.caller.Token}
	f.worker = tunnel.WorkerEnd(conn)
	hello := &tunnel.Up{Link: &link.Up{Hello: &link.Hello{Node: claimed}}, Key: make([]byte, 32), HadJob: hadJob}
	if err := f.worker.Send(hello); err != nil {
		f.t.Fatal(err)
	}
	up, err := f.stream.Recv()
	if err == nil {
		f.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: up.Hello.Node}})
	}
	return err
}

func TestOnlyAnAdminsDrainOutlastsARestart(t *testing.T) {
	for _, by := range []string{"admin", fsm.ByCluster} {
		for _, mode := range []tunnel.StopMode{tunnel.Drain, tunnel.Requeue} {
			f := newLeaderFixture(t)
			if err := f.hello(fsm.Node{Incarnation: 1}, false); err != nil {
				t.Fatal(err)
			}
			f.must(fsm.Command{DrainNode: &fsm.DrainNode{Node: f.caller.ID(), Drain: true, By: by}})
			if err := f.stream.stop(mode); err != nil {
				t.Fatal(err)
			}
			if _, err := f.stream.g.leave(f.stream.ctx, peer.None{}); err != nil {
				t.Fatal(err)
			}
			if err := f.hello(fsm.Node{Incarnation: 2}, false); err != nil {
				t.Fatal(err)
			}
			n, _ := f.state.Node(f.caller.ID())
			if want := by == "admin"; n.Drained != want {
				t.Errorf("drained by %s, stopped with %s: drained is %t after the restart, want %t", by, mode, n.Drained, want)
			}
		}
	}
}

func TestForgottenEphemeralWorkerGetsNoSecondJob(t *testing.T) {
	f, claimed := newLeaderFixture(t), fsm.Node{Incarnation: 1, Worker: &fsm.Worker{Ephemeral: true}}
	if err := f.hello(claimed, false); err != nil {
		t.Fatal(err)
	}
	if err := f.hello(claimed, true); err != nil { // it may still have to report its job
		t.Fatalf("a worker that is in the state cannot reconnect: %v", err)
	}
	f.must(fsm.Command{RemoveNode: &fsm.RemoveNode{Node: f.caller.ID()}})
	if err := f.hello(claimed, true); err == nil {
		t.Fatal("the worker was registered again after its job")
	}
	if down, err := f.worker.Recv(); err != nil || !down.Done || !down.Spent {
		t.Errorf("got %+v and the error %v, want a message with Done and Spent", down, err)
	}
}
