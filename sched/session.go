package sched

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/link"
)

// reportsInFlight limits how many batches of one node's reports are being proposed at a time.
const reportsInFlight = 32

// errReplaced ends a stream when its node opens a new one.
var errReplaced = errors.New("the node opened a new stream")

// session is the leader's side of one node's stream.
type session struct {
	d      *Dispatcher
	term   *term
	stream link.Stream
	end    context.CancelCauseFunc // only the first cause is kept
	down   chan *link.Down         // heartbeat responses and acks to send

	jobsChanged chan struct{} // see term.watch

	// Set from the hello message.
	node  *fsm.Node
	hello *link.Hello
}

// Serve implements link.Handler. It serves one node's stream while this node is the leader.
//
// Serve never waits for the node. Send and Recv can block indefinitely and are only released when the stream ends,
// which happens when Serve returns. They therefore run in separate goroutines, and Serve returns as soon as there is
// a reason to end the session.
func (d *Dispatcher) Serve(ctx context.Context, _ fsm.NodeID, stream link.Stream) error {
	t, err := d.current()
	if err != nil {
		return err
	}
	if !t.acquire() {
		return link.ErrNotLeader
	}
	defer t.streams.Done()
	ctx, end := context.WithCancelCause(ctx)
	s := &session{
		d: d, term: t, stream: stream, end: end,
		down: make(chan *link.Down, 2*reportsInFlight), jobsChanged: make(chan struct{}, 1),
	}
	t.streams.Go(func() { end(s.run(ctx)) })
	select {
	case <-ctx.Done():
	case <-t.done:
		end(link.ErrNotLeader)
	}
	return context.Cause(ctx)
}

// run returns once both directions of the stream have ended. After ctx is done, it no longer changes any state.
func (s *session) run(ctx context.Context) error {
	up, err := s.stream.Recv()
	if err != nil {
		return fmt.Errorf("receive hello: %w", err)
	}
	s.hello, s.node = up.Hello, &up.Hello.Node
	s.hello.StateVersion = cmp.Or(s.hello.StateVersion, s.d.cfg.UnknownStateVersion)
	if err := s.register(ctx); err != nil {
		return err
	}
	if s.outdated() && len(s.hello.Runs) == 0 && !s.hasJobs() {
		// The node will run nothing. Its unknown lease must not make the next leader wait longer for other nodes' jobs.
		s.hello.Lost = cmp.Or(s.hello.Lost, s.d.cfg.Lost)
	}
	log := s.d.cfg.Log.With("node", s.node.Name, "id", s.node.ID)
	if !s.term.addSession(ctx, s, s.d.cfg.Now()) {
		return context.Cause(ctx)
	}
	defer s.term.removeSession(s)
	log.Info("node connected", "incarnation", s.node.Incarnation, "runs", len(s.hello.Runs))
	var wg sync.WaitGroup
	wg.Go(func() { s.end(s.send(ctx)) })
	wg.Go(func() { s.end(s.receive(ctx)) })
	if len(s.node.ReservedFor) > 0 {
		wg.Go(func() {
			if err := s.confirmReservation(ctx); err != nil {
				s.end(err)
			}
		})
	}
	if len(s.node.Allow) > 0 {
		wg.Go(func() {
			if err := s.storeAllowlist(ctx); err != nil {
				s.end(err)
			}
		})
	}
	if len(s.node.PublicRead) > 0 {
		wg.Go(func() {
			if _, err := s.registerWhen(ctx, storesPublicRead); err != nil {
				s.end(err)
			}
		})
	}
	wg.Wait()
	log.Info("node disconnected", "reason", context.Cause(ctx))
	return context.Cause(ctx)
}

// outdated reports whether the node is too old for the state. It then stays so for the rest of the session.
func (s *session) outdated() bool {
	state, _ := s.d.cfg.States.Watch()
	return Presence{StateVersion: s.hello.StateVersion}.outdated(state, s.node)
}

func (s *session) hasJobs() bool {
	state, _ := s.d.cfg.States.Watch()
	n, ok := state.Node(s.node.ID)
	return ok && n.Placed > 0
}

// register updates the state from the node's hello.
func (s *session) register(ctx context.Context) error {
	state, _ := s.d.cfg.States.Watch()
	if err := s.propose(ctx, RegisterNode(state, s.hello)); err != nil {
		return fmt.Errorf("register node %s: %w", s.node.ID, err)
	}
	state, _ = s.d.cfg.States.Watch()
	if err := s.propose(ctx, UnstartedAttempts(state, s.hello)); err != nil {
		return fmt.Errorf("requeue the unstarted attempts of node %s: %w", s.node.ID, err)
	}
	return nil
}

func (s *session) propose(ctx context.Context, commands []fsm.Command) error {
	if len(commands) == 0 {
		return nil
	}
	results, err := s.proposeAll(ctx, commands)
	for _, r := range results {
		if err == nil && r.Err != nil && !errors.Is(r.Err, fsm.ErrStale) {
			err = r.Err
		}
	}
	return err
}

// proposeAll fails once the session has ended. The check is necessary because a Proposer may still submit commands
// after its context is done.
func (s *session) proposeAll(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return s.d.cfg.Proposer.ProposeAll(ctx, commands)
}

// receive handles heartbeats and reports until the stream or the session ends. If a report cannot be proposed, the
// session ends, and the node resends the report on its next stream.
func (s *session) receive(ctx context.Context) error {
	var reports errgroup.Group
	reports.SetLimit(reportsInFlight)
	defer func() { _ = reports.Wait() }() // each error was already passed to s.end

	order := newReportOrder()
	for {
		up, err := s.stream.Recv()
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if up.Beat != nil {
			if response, respond := s.term.beat(s.node.ID, up.Beat, s.d.cfg.Now()); respond {
				s.queue(ctx, response)
			}
		}
		if batch := up.Reports; len(batch) > 0 {
			reports.Go(order.enqueue(batch, func() error {
				err := s.handleReports(ctx, batch)
				if err != nil {
					s.end(err)
				}
				return err
			}))
		}
	}
}

// handleReports proposes reports and acknowledges them once they are applied.
func (s *session) handleReports(ctx context.Context, reports []link.Report) error {
	commands := make([]fsm.Command, len(reports))
	for i, r := range reports {
		switch {
		case r.Outcome != nil && r.Ref.Job.Seq == 0 && s.outdated(): // it lacks the checks of refs and history that Apply needs
			commands[i].LoseAttempt = &fsm.LoseAttempt{Ref: r.Ref, Message: "its node is too old to plan builds"}
		case r.Outcome != nil:
			commands[i].FinishAttempt = &fsm.FinishAttempt{Ref: r.Ref, Outcome: *r.Outcome}
		case r.Checkpoint != nil:
			commands[i].SaveCheckpoint = &fsm.SaveCheckpoint{Checkpoint: *r.Checkpoint}
		default:
			commands[i].StartAttempt = &fsm.StartAttempt{Ref: r.Ref, Waiting: r.Waiting, Ready: r.Ready}
		}
	}
	results, err := s.proposeAll(ctx, commands)
	if err == nil {
		err = s.retryRejected(ctx, commands, results)
	}
	if err != nil {
		return fmt.Errorf("propose reports of node %s: %w", s.node.ID, err)
	}
	acks := make([]link.Ack, len(reports))
	for i, r := range results {
		// A stale report stops the attempt. One that is rejected only because of its checkpoint must not.
		stale := r.Err != nil && (reports[i].Checkpoint == nil || errors.Is(r.Err, fsm.ErrStale))
		acks[i] = link.Ack{ID: reports[i].ID, Stale: stale}
		if r.Err != nil {
			s.d.cfg.Log.Warn("attempt report rejected", "attempt", reports[i].Ref, "node", s.node.ID, "reason", r.Err)
		}
	}
	s.queue(ctx, &link.Down{Acks: acks})
	return nil
}

// retryRejected proposes a reduced outcome in place of each outcome that was too large for the Raft log or too new
// for an older node. Otherwise the node would resend the report forever.
func (s *session) retryRejected(ctx context.Context, commands []fsm.Command, results []fsm.Result) error {
	for i := range results {
		f := commands[i].FinishAttempt
		if f == nil {
			continue
		}
		var reason string
		var fallbacks []fsm.Outcome
		switch err := results[i].Err; {
		case errors.Is(err, fsm.ErrTooLarge):
			reason = "its result could not be recorded: the messages, steps and test reports exceed the limit of 256 KiB; " +
				"reduce their size"
		case errors.Is(err, fsm.ErrVersionTooNew):
			reason = err.Error() + "; then retry the job"
			if f.Outcome.Text != nil { // the commit's message and author are not essential
				plain := f.Outcome
				plain.Text = nil
				fallbacks = append(fallbacks, plain)
			}
		default:
			continue
		}
		s.d.cfg.Log.Warn("attempt result cannot be written to the Raft log", "attempt", f.Ref, "node", s.node.ID, "reason", results[i].Err)
		for _, o := range append(fallbacks, fallbackOutcome(f.Outcome, reason)) {
			again, err := s.proposeAll(ctx, []fsm.Command{{FinishAttempt: &fsm.FinishAttempt{Ref: f.Ref, Outcome: o}}})
			if err != nil {
				return err
			}
			if results[i] = again[0]; !errors.Is(results[i].Err, fsm.ErrVersionTooNew) {
				break
			}
		}
	}
	return nil
}

// fallbackOutcome returns the outcome to record in place of one that cannot be written to the Raft log.
func fallbackOutcome(o fsm.Outcome, reason string) fsm.Outcome {
	const maxMessage = 1000 // bytes of the original message to keep
	original := statustext.WithReason(o.Status, o.Cause, display.Truncate(o.Message, maxMessage))
	return fsm.Outcome{
		Status: fsm.Errored, Cause: fsm.CauseConfig, ExitCode: o.ExitCode, LogBytes: o.LogBytes,
		LogOneCopy: o.LogOneCopy, LogUnwritten: o.LogUnwritten, PeakMemory: o.PeakMemory, CPUTime: o.CPUTime,
		Message: reason + ". Original result: " + original,
	}
}

func (s *session) queue(ctx context.Context, d *link.Down) {
	select {
	case s.down <- d:
	case <-ctx.Done():
	}
}

// send sends the node its assignments whenever they change, along with the responses that receive has queued.
func (s *session) send(ctx context.Context) error {
	tracker := NewAssignmentTracker(s.hello)
	for {
		state, _ := s.term.watch(s.d.cfg.States)
		next, more := tracker.Next(state)
		s.term.addGitPeers(state, s.node.ID, next)
		s.term.reportOldWorkers(state, next)
		d := &link.Down{Desired: next}
		s.gather(d)
		if d.Desired != nil || d.Beat != 0 || len(d.Acks) > 0 || d.Reserved {
			if err := s.stream.Send(d); err != nil {
				return fmt.Errorf("send to node %s: %w", s.node.ID, err)
			}
		}
		if more {
			continue
		}
		select {
		case <-s.jobsChanged:
		case next := <-s.down:
			if err := s.stream.Send(next); err != nil {
				return fmt.Errorf("send to node %s: %w", s.node.ID, err)
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// gather merges all queued responses into d.
func (s *session) gather(d *link.Down) {
	for {
		select {
		case next := <-s.down:
			if next.Beat > d.Beat {
				d.Beat, d.Silent, d.Lost, d.Interval = next.Beat, next.Silent, next.Lost, next.Interval
			}
			d.Acks, d.Reserved = append(d.Acks, next.Acks...), d.Reserved || next.Reserved
		default:
			return
		}
	}
}
