package runner

import (
	"context"
	"sync"
	"time"

	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// lease is this node's permission to run jobs that must never run twice concurrently. It is measured on the local
// monotonic clock from the time when the last acknowledged heartbeat was sent. The leader measures from the time
// when that heartbeat arrived, so the node always times out first.
type lease struct {
	ttl time.Duration // used if the leader grants none

	mu           sync.Mutex
	seq          uint64
	sent         map[uint64]time.Time
	until        time.Time
	adoptedUntil time.Time     // adopted jobs may run until then without a lease
	granted      chan struct{} // closed at the first acknowledgement
	renewed      chan struct{} // signaled after each acknowledgement
}

func newLease(ttl time.Duration) *lease {
	return &lease{ttl: ttl, sent: map[uint64]time.Time{}, granted: make(chan struct{}), renewed: make(chan struct{}, 1)}
}

// startAdoptionGrace gives adopted jobs one lease period to reach a leader, because the time of the last
// acknowledgement is unknown after a restart. A job whose supervisor enforces the lease may stop earlier. For jobs
// started by older releases, this is the only limit.
func (l *lease) startAdoptionGrace(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.adoptedUntil = now.Add(l.ttl)
}

// recordHeartbeat records a heartbeat sent at now and returns its sequence number.
func (l *lease) recordHeartbeat(now time.Time) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seq++
	l.sent[l.seq] = now
	return l.seq
}

// clearPending forgets the unacknowledged heartbeats of a closed stream, which can no longer be acknowledged.
func (l *lease) clearPending() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.sent)
}

// ack processes the acknowledgement of heartbeat seq and returns when it was sent. ok is false if seq is not pending.
func (l *lease) ack(seq uint64) (sentAt time.Time, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, ok := l.sent[seq]
	for s := range l.sent {
		if s <= seq {
			delete(l.sent, s)
		}
	}
	return at, ok
}

// extend sets the lease expiry, which replaces the grace period of adopted jobs.
func (l *lease) extend(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until, l.adoptedUntil = until, time.Time{}
	select {
	case <-l.granted:
	default:
		close(l.granted)
	}
	signal(l.renewed)
}

// oldestPending returns the age of the oldest unacknowledged heartbeat.
func (l *lease) oldestPending(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	var oldest time.Duration
	for _, at := range l.sent {
		oldest = max(oldest, now.Sub(at))
	}
	return oldest
}

func (l *lease) remaining(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until.Sub(now)
}

// timeUntilFence is like remaining, but also counts the grace period of adopted jobs.
func (l *lease) timeUntilFence(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.until.Sub(now), l.adoptedUntil.Sub(now))
}

// renewer is an executor whose jobs stop themselves when the lease expires.
type renewer interface {
	Renew(until time.Time) error
}

// renewLease renews the lease after the leader has acknowledged a heartbeat. The leader's timeouts take precedence
// over this node's, because the leader decides when the node is lost.
func (r *Runner) renewLease(down *link.Down) {
	sentAt, ok := r.lease.ack(down.Beat)
	if !ok {
		return
	}
	until := sentAt.Add(r.lease.ttl)
	if down.Lost > 0 && down.Lost != r.cfg.Lost {
		until = sentAt.Add(down.Lost * 4 / 5)
	}
	if down.Interval > 0 && r.leaderBeat.Swap(int64(down.Interval)) != int64(down.Interval) {
		signal(r.leaderBeatChanged)
	}
	wasValid := r.lease.remaining(time.Now()) > 0
	// Update the executor first: a job that starts under the new lease reads the expiry from there.
	if e, isRenewer := r.cfg.Executor.(renewer); isRenewer {
		if err := e.Renew(until); err != nil {
			r.log.Warn("cannot renew the executor's lease; jobs with on_node_loss: fail will be stopped", "error", err)
		}
	}
	r.lease.extend(until)
	if !wasValid {
		r.wake() // start the attempts that were waiting for a lease
	}
}

// beatInterval returns the shorter of this node's and the leader's heartbeat interval.
func (r *Runner) beatInterval() time.Duration {
	if leader := time.Duration(r.leaderBeat.Load()); leader > 0 {
		return min(leader, r.cfg.Beat)
	}
	return r.cfg.Beat
}

// awaitLease blocks an exclusive attempt or a deployment until this process has obtained its first lease. An attempt
// accepted before a restart may have been declared lost since.
func (r *Runner) awaitLease(a *attempt) error {
	if !a.exclusive() && a.work.Spec.Environment == "" {
		return nil
	}
	select {
	case <-r.lease.granted:
		return nil
	case <-a.prepCtx.Done():
		return context.Cause(a.prepCtx)
	}
}

// watchLease stops the exclusive attempts whenever the lease expires.
func (r *Runner) watchLease(ctx context.Context) error {
	for ctx.Err() == nil {
		remaining := r.lease.timeUntilFence(time.Now())
		if remaining <= 0 {
			r.fence()
			select {
			case <-ctx.Done():
			case <-r.lease.renewed:
			}
			continue
		}
		timer := time.NewTimer(remaining)
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-r.lease.renewed: // a new leader may have granted a shorter lease
		}
		timer.Stop()
	}
	return nil
}

func (r *Runner) fence() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.attempts {
		if a.exclusive() && a.state.alive() && a.state < fencing {
			r.log.Warn("lease expired; stopping the job", "attempt", a.ref.String())
			a.requestStop(fencing, a.fenceGrace)
		}
	}
}

// longestFenceGrace returns the longest grace period of a running or future exclusive attempt. The caller holds r.mu.
func (r *Runner) longestFenceGrace() time.Duration {
	longest := r.cfg.FenceGrace
	for _, a := range r.attempts {
		if a.exclusive() && a.state.alive() {
			longest = max(longest, a.fenceGrace)
		}
	}
	return longest
}

// exclusive reports whether two attempts of the job must never run concurrently.
func (a *attempt) exclusive() bool {
	return a.work.Spec != nil && a.work.Spec.OnNodeLoss == pipeline.NodeLossFail
}
