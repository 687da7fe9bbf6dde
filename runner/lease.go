package runner

import (
	"context"
	"sync"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// lease is this node's right to run what must not run twice. It is counted from
// when the last beat that the leader has acknowledged was sent, on this
// machine's monotonic clock: the leader, who counts from when that beat
// arrived, is always later.
type lease struct {
	ttl time.Duration

	mu           sync.Mutex
	seq          uint64
	sent         map[uint64]time.Time
	until        time.Time
	adoptedUntil time.Time     // until when adopted jobs go on without one
	granted      chan struct{} // closed with the first acknowledgement
	renewed      chan struct{} // holds a token after an acknowledgement
}

func newLease(ttl time.Duration) *lease {
	return &lease{ttl: ttl, sent: map[uint64]time.Time{}, granted: make(chan struct{}), renewed: make(chan struct{}, 1)}
}

// begin gives what was adopted time to hear of a leader: nobody here knows when the last
// one was heard. Jobs whose supervisor holds the lease itself may end earlier; those of
// versions before that have no other.
func (l *lease) startAdoptionGrace(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.adoptedUntil = now.Add(l.ttl)
}

// beat numbers a beat that is sent now.
func (l *lease) recordHeartbeat(now time.Time) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seq++
	l.sent[l.seq] = now
	return l.seq
}

// forget drops the beats of a stream that has ended: an answer to them can't
// come any more.
func (l *lease) clearPending() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.sent)
}

// ack takes the leader's word that it has beat seq, and gives until when the lease may be
// held by that; ok is false where it says nothing new.
func (l *lease) ack(seq uint64) (until time.Time, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, ok := l.sent[seq]
	for s := range l.sent {
		if s <= seq {
			delete(l.sent, s)
		}
	}
	return at.Add(l.ttl), ok
}

// hold has the lease until then.
func (l *lease) extend(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = until
	select {
	case <-l.granted:
	default:
		close(l.granted)
	}
	signal(l.renewed)
}

// waiting is how long the oldest beat has gone without an answer.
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

// patience is left, or what adopted jobs have without a lease.
func (l *lease) timeUntilFence(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.until.Sub(now), l.adoptedUntil.Sub(now))
}

// renewer is an executor whose jobs end by themselves when the lease has run out.
type renewer interface {
	Renew(until time.Time) error
}

// heard takes the leader's word that it has beat seq.
func (r *Runner) renewLease(seq uint64) {
	until, ok := r.lease.ack(seq)
	if !ok {
		return
	}
	wasValid := r.lease.remaining(time.Now()) > 0
	// First: a job that begins by the new lease goes by what is written there.
	if e, is := r.cfg.Executor.(renewer); is {
		if err := e.Renew(until); err != nil {
			r.log.Warn("jobs that must not run twice will be stopped", "error", err)
		}
	}
	r.lease.extend(until)
	if !wasValid {
		r.wake() // what waited for a lease may start
	}
}

// awaitLease returns when this start of the node has had a lease. What an earlier one
// was asked to run may have been given to another node since.
func (r *Runner) awaitLease(a *attempt) error {
	if !a.exclusive() {
		return nil
	}
	select {
	case <-r.lease.granted:
		return nil
	case <-a.prepCtx.Done():
		return context.Cause(a.prepCtx)
	}
}

// watchLease stops what must not outlive the lease, whenever it has run out.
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
			r.log.Warn("lease has run out, stopping the job", "attempt", a.ref.String())
			a.requestStop(fencing, r.cfg.FenceGrace)
		}
	}
}

// exclusive reports whether the job must never run twice at a time.
func (a *attempt) exclusive() bool {
	return a.work.Spec != nil && a.work.Spec.OnNodeLoss == pipeline.NodeLossFail
}
