package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/secret"
)

// stream is the leader's end of a worker's stream. It implements link.Stream, so the dispatcher treats the worker like a
// node. Each message passes through package permit, which also ends the stream within a heartbeat of a revocation.
type stream struct {
	g    *Gateway
	ctx  context.Context // of the request
	wire *tunnel.Stream[tunnel.Down, tunnel.Up]
	id   fsm.NodeID

	tokenID string
	keys    atomic.Pointer[secret.Box] // the worker's own, from its hello
	leaving atomic.Bool                // it has asked to be drained
	process atomic.Pointer[string]     // from its hello, if that was accepted

	renewing sync.Mutex // guards the next two fields
	caller   tunnel.Caller
	urls     []string // of the last welcome on this stream

	// Only Recv uses the remaining fields.
	mode  tunnel.StopMode
	rival *string // the process of the stream that this one has replaced
}

func (g *Gateway) serveStream(w http.ResponseWriter, r *http.Request) {
	var announcer sync.WaitGroup
	defer announcer.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()

	caller := callerOf(ctx)
	if _, err := g.admit(ctx, caller); err != nil {
		peer.WriteError(w, err)
		return
	}
	conn, err := tunnel.Accept(w, r)
	if err != nil {
		return
	}
	s := &stream{
		g: g, ctx: ctx, wire: tunnel.LeaderEnd(conn), id: caller.ID(), tokenID: caller.Token,
		caller: caller,
	}
	defer s.wire.Close()
	defer g.addStream(s)()

	announcer.Go(func() { s.announceNodes(ctx) })
	err = link.ServeChecked(ctx, g.Dispatcher, s.id, s)
	g.Log.Debug("worker's stream ended", "worker", s.id, "reason", err)
}

func (g *Gateway) addStream(s *stream) (remove func()) {
	g.mu.Lock()
	old := g.streams[s.id]
	g.streams[s.id] = s
	g.workers.Store(max(g.workers.Load(), int64(len(g.streams))))
	delete(g.restarts, s.id)
	g.mu.Unlock()
	if old != nil {
		s.rival = old.process.Load()
		old.wire.Close()
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.streams[s.id] == s {
			delete(g.streams, s.id)
		}
	}
}

// Recv implements link.Stream.
func (s *stream) Recv() (*link.Up, error) {
	up, err := s.wire.Recv()
	if err != nil {
		return nil, err
	}
	w, err := permit.Check(s.g.State(), s.id, s.tokenID)
	switch {
	case err != nil:
		return nil, err // the worker learns the reason when it reconnects
	case up.Link != nil && up.Link.Hello != nil:
		return s.hello(w, up)
	}
	if err := errors.Join(s.stop(up.Stop), s.renew(w)); err != nil || up.Link == nil {
		return &link.Up{}, err
	}
	next := &link.Up{}
	if up.Link.Beat != nil {
		next.Beat = permit.Beat(up.Link.Beat)
	}
	next.Reports, err = s.reports(w, up.Link.Reports)
	return next, err
}

func (s *stream) hello(w permit.Worker, up *tunnel.Up) (*link.Up, error) {
	keys, err := secret.New(up.Key)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", link.ErrRefused, err)
	}
	s.keys.Store(keys)
	hello := w.Hello(up.Link.Hello)
	old, ok := s.g.State().Node(s.id)
	// Two processes with one identity would replace each other's streams forever, and both run each job.
	if ok && hello.Node.Incarnation < old.Incarnation || up.Resumed && s.rival != nil && *s.rival != up.Process {
		return nil, errors.Join(errors.New("a later process has the worker's identity"), s.wire.Send(&tunnel.Down{Superseded: true}))
	}
	s.process.Store(&up.Process)
	if up.HadJob && !ok {
		return nil, errors.Join(errors.New("the worker has had its job"), s.wire.Send(&tunnel.Down{Done: true, Spent: true}))
	}
	// An earlier process may have crashed while it was stopping. A pool drains its machines itself.
	if ok && old.DrainedBy == fsm.ByCluster && old.Incarnation < hello.Node.Incarnation && w.Token.Pool == "" {
		_, err = s.g.Propose(s.ctx, fsm.Command{DrainNode: &fsm.DrainNode{Node: s.id, By: fsm.ByCluster}})
	}
	return &link.Up{Hello: hello}, err
}

// stop prepares for the exit that a worker has announced.
func (s *stream) stop(mode tunnel.StopMode) error {
	if mode == s.mode || mode == "" {
		return nil
	}
	s.mode = mode
	if mode == tunnel.Keep {
		s.g.mu.Lock()
		s.g.restarts[s.id] = true
		s.g.mu.Unlock()
		return s.wire.Send(&tunnel.Down{Done: true})
	}
	drain := &fsm.DrainNode{Node: s.id, Drain: true, By: fsm.ByCluster}
	if n, ok := s.g.State().Node(s.id); ok && n.Drained { // an admin's drain outlasts the stop
		drain.By, drain.Until = n.DrainedBy, n.DrainUntil
	}
	if mode == tunnel.Requeue {
		drain.Until = time.Now()
	}
	if _, err := s.g.Propose(s.ctx, fsm.Command{DrainNode: drain}); err != nil {
		return fmt.Errorf("drain worker %s: %w", s.id, err)
	}
	s.leaving.Store(true)
	return s.send(&tunnel.Down{})
}

// reports returns the reports that the dispatcher may propose, and rejects the others as stale.
func (s *stream) reports(w permit.Worker, claimed []link.Report) (valid []link.Report, err error) {
	var rejected []link.Ack
	for _, report := range claimed {
		if r, ok := w.Report(report, s.g.receipts(s.id)); ok && resealReport(&r, s.keys.Load(), s.g.Secrets) {
			valid = append(valid, r)
		} else { // the loss of a checkpoint must not stop its attempt
			rejected = append(rejected, link.Ack{ID: report.ID, Stale: report.Checkpoint == nil})
		}
	}
	if len(rejected) > 0 {
		err = s.wire.Send(&tunnel.Down{Link: &link.Down{Acks: rejected}})
	}
	return valid, err
}

// Send implements link.Stream.
func (s *stream) Send(down *link.Down) error {
	w, err := permit.Check(s.g.State(), s.id, s.tokenID)
	if err != nil {
		return err
	}
	next := *down
	next.Silent = nil
	if down.Desired != nil {
		wanted := *down.Desired
		wanted.Attempts = nil
		for _, a := range down.Desired.Attempts {
			if a.Work != nil {
				a.Work = w.Work(a.Ref, a.Work)
				resealWork(a.Work, s.g.Secrets, s.keys.Load())
				if len(a.Work.Protocols) == 0 { // the worker's own flag would have to repeat the nodes'
					a.Work.Protocols = s.g.Git.Protocols
				}
			}
			wanted.Attempts = append(wanted.Attempts, a)
		}
		next.Desired = &wanted
	}
	return s.send(&tunnel.Down{Link: &next})
}

// send adds to a message whether the worker may exit, and how soon it may reconnect.
func (s *stream) send(down *tunnel.Down) error {
	down.Spread = reconnectSpread(s.g.workers.Load())
	if n, ok := s.g.State().Node(s.id); ok {
		down.Spent = n.Spent()
		down.Done = n.Placed == 0 && (down.Spent || s.leaving.Load() && n.Drained)
	}
	return s.wire.Send(down)
}
