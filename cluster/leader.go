package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	barrierTimeout = 30 * time.Second
	minRetry       = 100 * time.Millisecond
	maxRetry       = 10 * time.Second
)

// leaderTerm is one uninterrupted period of leadership.
type leaderTerm struct {
	ctx    context.Context // canceled when leadership is lost
	cancel context.CancelFunc

	mu       sync.Mutex
	caughtUp bool // all entries committed in earlier terms are applied locally
}

// catchUp calls barrier unless an earlier call in this term has succeeded.
func (t *leaderTerm) catchUp(barrier func() error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.caughtUp {
		return nil
	}
	err := barrier()
	t.caughtUp = err == nil
	return err
}

// leadership holds the current leaderTerm, if this node is the leader.
type leadership struct {
	mu      sync.Mutex
	term    *leaderTerm
	changed chan struct{}
}

func newLeadership() *leadership { return &leadership{changed: make(chan struct{})} }

// set records a leadership notification from Raft. Two consecutive true values mean that leadership was lost and
// quickly regained, so the second one starts a new term.
func (l *leadership) set(ctx context.Context, isLeader bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != nil {
		l.term.cancel()
		l.term = nil
	}
	if isLeader {
		t := &leaderTerm{}
		t.ctx, t.cancel = context.WithCancel(ctx)
		l.term = t
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

// current returns the current term, or nil if this node is not the leader.
func (l *leadership) current() *leaderTerm {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term
}

// await returns the current term, or waits for the next one.
func (l *leadership) await(ctx context.Context) (*leaderTerm, error) {
	for {
		l.mu.Lock()
		t, changed := l.term, l.changed
		l.mu.Unlock()
		if t != nil && t.ctx.Err() == nil {
			return t, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// watchLeadership reads Raft's leadership notifications. It must run for as long as Raft does, because Raft blocks
// if the channel is not drained.
func (c *Cluster) watchLeadership(ctx context.Context) error {
	defer c.leadership.set(ctx, false)
	for {
		select {
		case isLeader := <-c.notify:
			c.leadership.set(ctx, isLeader)
			c.refreshView()
		case <-ctx.Done():
			return nil
		}
	}
}

// WhileLeader calls fn whenever this node becomes the leader. It waits for a barrier first, so fn sees all entries
// committed earlier. The context passed to fn is canceled when leadership is lost, and calls of fn never overlap. If
// fn fails, leadership is transferred to another node; if there is none, fn is retried with back-off. WhileLeader
// returns ctx's error when ctx is done.
func (c *Cluster) WhileLeader(ctx context.Context, fn func(ctx context.Context, term uint64) error) error {
	retry := backoff.Exponential{First: minRetry, Max: maxRetry}
	for {
		t, err := c.leadership.await(ctx)
		if err != nil {
			return err
		}
		started := time.Now()
		err = c.lead(ctx, t, fn)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case t.ctx.Err() != nil: // no back-off before the next term
			retry.Reset()
			continue
		case time.Since(started) > maxRetry:
			retry.Reset()
		}
		c.log.Error("leader task failed; transferring leadership", "error", err)
		if err := c.transferLeadership(); err != nil {
			c.log.Warn("leadership transfer failed", "error", err)
		}
		if !retry.Wait(ctx) {
			return ctx.Err()
		}
	}
}

// lead calls fn for one term. It returns nil only after the term has ended.
func (c *Cluster) lead(ctx context.Context, t *leaderTerm, fn func(context.Context, uint64) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(t.ctx, cancel)
	defer stop()
	var err error
	for range transferTries {
		if err = c.Barrier(ctx); err == nil || ctx.Err() != nil {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("wait for Raft barrier: %w", err)
	}
	err = fn(ctx, c.raft.Load().CurrentTerm())
	if err == nil {
		<-ctx.Done()
	}
	return err
}

// Apply proposes an entry and waits until it is committed and applied locally. It is safe for concurrent use;
// concurrent entries share disk writes. It returns ErrNotLeader, ErrUncertain, ErrTooLarge, ErrUnreadableEntry or
// ErrNotRunning.
func (c *Cluster) Apply(ctx context.Context, entry []byte) (index uint64, result any, err error) {
	r := c.raftRefs.acquire(&c.raft)
	if r == nil {
		return 0, nil, ErrNotRunning
	}
	defer c.raftRefs.release()
	if len(entry) > MaxEntry {
		return 0, nil, fmt.Errorf("%w: %d bytes, limit %d", ErrTooLarge, len(entry), MaxEntry)
	}
	if err := ctx.Err(); err != nil {
		return 0, nil, err
	}
	if err := c.fence.awaitWritable(ctx, r); err != nil {
		return 0, nil, fmt.Errorf("apply entry: %w", err)
	}
	future := r.Apply(entry, timeLeft(ctx))
	err = future.Error() // bounded: a leader without a quorum steps down
	if errors.Is(err, raft.ErrRaftShutdown) {
		return 0, nil, fmt.Errorf("apply entry: %w: %w", ErrUncertain, ErrNotRunning)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("apply entry: %w", translateRaftError(err))
	}
	if err := c.fence.err(); err != nil { // the log may be set aside with this entry
		return 0, nil, fmt.Errorf("apply entry: %w: %w", ErrUncertain, err)
	}
	switch response := future.Response().(type) {
	case applied:
		return future.Index(), response.result, nil
	case error:
		return 0, nil, response
	default:
		return 0, nil, fmt.Errorf("apply entry: no result")
	}
}

// Barrier waits until all previously committed entries are applied locally. It works only on the leader.
func (c *Cluster) Barrier(ctx context.Context) error {
	r := c.raftRefs.acquire(&c.raft)
	if r == nil {
		return ErrNotRunning
	}
	defer c.raftRefs.release()
	if err := c.fence.awaitWritable(ctx, r); err != nil {
		return fmt.Errorf("wait for Raft barrier: %w", err)
	}
	if err := r.Barrier(timeLeft(ctx)).Error(); err != nil {
		return fmt.Errorf("wait for Raft barrier: %w", translateRaftError(err))
	}
	return nil
}

// AnnounceCommit makes the leader send its commit index to the followers without waiting for
// CommitTimeout. Raft sends that index only with entries, so this appends an empty one. It does
// not wait for the entry, and has no effect on a follower or if Raft's queue is full.
func (c *Cluster) AnnounceCommit() {
	if r := c.raft.Load(); r != nil {
		r.Barrier(time.Millisecond)
	}
}

// VerifyLeader confirms with a quorum that this node is still the leader. It also waits until the entries committed
// by earlier leaders are applied locally, which a new leader may not have done yet. State read afterwards includes
// every write acknowledged before the call.
func (c *Cluster) VerifyLeader(ctx context.Context) error {
	t := c.leadership.current()
	if t == nil {
		return fmt.Errorf("verify leadership: %w", ErrNotLeader)
	}
	if err := t.catchUp(func() error { return c.Barrier(ctx) }); err != nil {
		return err
	}
	r := c.raftRefs.acquire(&c.raft)
	if r == nil {
		return ErrNotRunning
	}
	defer c.raftRefs.release()
	if err := r.VerifyLeader().Error(); err != nil {
		return fmt.Errorf("verify leadership: %w", translateRaftError(err))
	}
	if c.leadership.current() != t { // leadership was lost and regained after the barrier
		return fmt.Errorf("verify leadership: %w", ErrNotLeader)
	}
	return nil
}

// timeLeft returns how long to wait for room in Raft's queue.
func timeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return max(time.Until(deadline), time.Millisecond)
	}
	return barrierTimeout
}

// translateRaftError maps Raft's errors to this package's errors.
func translateRaftError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrAbortedByRestore):
		return ErrUncertain
	case errors.Is(err, raft.ErrRaftShutdown):
		return ErrNotRunning
	}
	return err
}

// transferLeadership makes another voter the leader. It does nothing on a follower or behind the generation fence, and
// fails if there is no other voter.
func (c *Cluster) transferLeadership() error {
	r := c.raft.Load()
	if r == nil || r.State() != raft.Leader || c.fence.err() != nil {
		return nil
	}
	var err error
	for range transferTries {
		if err = r.LeadershipTransfer().Error(); err == nil || r.State() != raft.Leader {
			return nil
		}
	}
	return fmt.Errorf("transfer leadership: %w", err)
}
