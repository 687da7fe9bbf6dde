package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

var (
	errHeartbeatTimeout = errors.New("the leader is not acknowledging heartbeats")
	errResync           = errors.New("the leader sent an assignment without its job description")
)

// maxMissedHeartbeats is the number of heartbeat intervals without an acknowledgement after which the node
// reconnects.
const maxMissedHeartbeats = 3

// session runs the node's side of one stream to the leader.
func (r *Runner) session(ctx context.Context, s link.NodeStream) error {
	if err := r.hang.await(ctx); err != nil { // a hello would count as a heartbeat
		return err
	}
	hello := r.hello()
	r.lease.clearPending()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		<-ctx.Done()
		s.Close()
		return nil
	})
	g.Go(func() error { return r.receive(ctx, s) })
	g.Go(func() error {
		err := r.send(ctx, s, hello)
		if errors.Is(err, io.EOF) {
			return nil // Recv returns the reason why the stream closed
		}
		return err
	})
	return g.Wait()
}

// hello returns the first message of a stream, which lists all open attempts. It discards the assignments from the
// previous stream, because the leader now relies on this list.
func (r *Runner) hello() *link.Hello {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wanted, r.works = nil, map[fsm.AttemptRef]*link.Work{}
	select {
	case <-r.resync:
	default:
	}
	r.reservationConfirmed.Store(false)
	h := &link.Hello{
		Node: r.cfg.Node, Runs: []fsm.AttemptRef{}, Have: r.cfg.Checkout.Have(), Images: r.images.list(), DiskFull: r.refusesJobs(),
		Lost: r.cfg.Lost, FenceGrace: r.longestFenceGrace(), StateVersion: fsm.StateVersion, Problem: r.health.problem(),
		NoExec: r.noExec.Load(),
	}
	h.Runs = append(h.Runs, sortedRefs(r.attempts)...)
	return h
}

// send sends the hello, then periodic heartbeats, and reports as soon as they are queued.
func (r *Runner) send(ctx context.Context, s link.NodeStream, hello *link.Hello) error {
	ticker := time.NewTicker(r.beatInterval())
	defer ticker.Stop()
	mirrors, images := hello.Have, hello.Images
	if err := s.Send(&link.Up{Hello: hello}); err != nil { // sent alone: the leader handles it first
		return fmt.Errorf("send hello to leader: %w", err)
	}
	up := &link.Up{Beat: r.heartbeat()}
	refusing := false // according to the last heartbeat
	for last := uint64(0); ; {
		if up.Reports = r.outbox.after(last); len(up.Reports) > 0 {
			last = up.Reports[len(up.Reports)-1].ID
		}

		// The leader must know of a full disk or a broken host before it places a job that has failed here.
		if up.Beat == nil && !refusing && r.refusesJobs() {
			up.Beat = r.heartbeat()
		}
		if up.Beat != nil {
			refusing = r.refusesJobs() // the heartbeat may be older than the reports
			up.Beat.Load.DiskFull = refusing
		}

		if up.Beat != nil || len(up.Reports) > 0 {
			if err := s.Send(up); err != nil {
				return fmt.Errorf("send to leader: %w", err)
			}
		}
		more := len(up.Reports) > 0
		up = &link.Up{}
		if more {
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.outbox.wake:
		case <-r.refusalChanged: // report it now, or jobs keep arriving until the next heartbeat
			up.Beat = r.heartbeat()
		case <-r.leaderBeatChanged:
			ticker.Reset(r.beatInterval())
		case <-r.resync:
			return errResync
		case <-ticker.C:
			if r.hang.hanging() != nil {
				return errDiskHung
			}
			if r.lease.oldestPending(time.Now()) >= maxMissedHeartbeats*r.cfg.Beat {
				return errHeartbeatTimeout
			}
			current := r.cfg.Checkout.Have()
			up.Beat = r.heartbeat()
			if !slices.Equal(current, mirrors) {
				mirrors, up.Beat.Have = current, current
			}
			if current := r.images.list(); !slices.Equal(current, images) {
				images, up.Beat.Images = current, current
			}
		}
	}
}

func (r *Runner) heartbeat() *link.Beat {
	load := r.cfg.Load()
	load.Running, load.DiskFull = r.Running(), r.refusesJobs()
	load.Problem = r.health.problem()
	load.NoExec = r.noExec.Load()
	return &link.Beat{Seq: r.lease.recordHeartbeat(time.Now()), Load: load}
}

// receive handles the leader's messages until the stream ends.
func (r *Runner) receive(ctx context.Context, s link.NodeStream) error {
	for ctx.Err() == nil {
		down, err := s.Recv()
		if err != nil {
			return err
		}
		if down.Refused != "" {
			return fmt.Errorf("%w by the leader: %s", link.ErrRefused, down.Refused)
		}
		if down.Reserved {
			r.confirmReservation()
		}
		if down.Beat > 0 {
			r.renewLease(down)
			r.cfg.Silent(down.Silent)
		}
		if err := r.handleAcks(down.Acks); err != nil {
			return err
		}
		if down.Desired != nil {
			r.setAssignments(*down.Desired)
		}
	}
	return ctx.Err()
}

// setAssignments stores the leader's latest assignments. It caches their job descriptions, because the leader sends
// each only once.
func (r *Runner) setAssignments(w link.Wanted) {
	r.mu.Lock()
	if r.wanted != nil && w.Index < r.wanted.Index {
		r.mu.Unlock()
		return
	}
	works := map[fsm.AttemptRef]*link.Work{}
	for i := range w.Attempts {
		a := &w.Attempts[i]
		if a.Work == nil {
			a.Work = r.works[a.Ref]
		}
		if a.Work != nil && r.attempts[a.Ref] == nil {
			works[a.Ref] = a.Work
		}
	}
	r.wanted, r.works = &w, works
	r.mu.Unlock()
	r.syncedOnce.Do(func() { close(r.synced) })
	r.wake()
}

// handleAcks processes the reports that the leader has accepted or rejected as stale.
func (r *Runner) handleAcks(acks []link.Ack) error {
	for _, ack := range acks {
		report, ok := r.outbox.remove(ack.ID)
		if !ok {
			continue
		}
		if ack.Stale {
			r.log.Info("report rejected because the attempt was superseded", "attempt", report.Ref.String())
		}
		if err := r.handleAck(report, ack.Stale); err != nil {
			return err
		}
	}
	if r.outbox.empty() {
		r.wake() // shutdown may be waiting for an empty outbox
	}
	return nil
}

func (r *Runner) handleAck(report link.Report, stale bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.attempts[report.Ref]
	switch {
	case a == nil:
	case a.state == ended && stale:
		// If the leader rejects the outcome but keeps the assignment, reconcile reports the dropped attempt as lost.
		r.outbox.drop(a.ref)
		r.addTombstone(a.ref, dropped)
		return r.ledger.appendLazy(record{Closed: &closedRecord{Ref: a.ref, Dropped: true}})
	case a.state == ended && report.Outcome != nil:
		r.addTombstone(a.ref, closed)
		return r.ledger.appendLazy(record{Closed: &closedRecord{Ref: a.ref}})
	case stale && a.state.alive():
		a.requestStop(aborting, r.cfg.Grace)
	case report.Ready && !stale:
		signal(a.mayStart)
	}
	return nil
}
