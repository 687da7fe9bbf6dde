package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// leaderTimeout limits a call to the leader, including all retries.
	leaderTimeout = 15 * time.Second
	// leaderRetryInterval is the longest wait between attempts. A newly elected leader rejects calls until it is ready,
	// and no membership change announces that moment.
	leaderRetryInterval = 200 * time.Millisecond
)

// RequireLeader returns an error that wraps [ErrUnavailable] unless this node considers itself the leader. It does not
// ask a quorum.
func (c *Client) RequireLeader() error {
	if leader, _ := c.cluster.Leader(); leader != c.Self() {
		return fmt.Errorf("%w: this node is not the leader", ErrUnavailable)
	}
	return nil
}

// OnLeader makes the call on the leader. It retries while the leader is unknown, does not respond, or responds with
// [ErrUnavailable], so the call must be idempotent.
func (c Call[Request, Response]) OnLeader(ctx context.Context, client *Client, request Request) (Response, error) {
	return retryOnLeader(ctx, client, cmp.Or(c.Timeout, leaderTimeout),
		func(err error) bool { return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrNoResponse) },
		func(ctx context.Context, leader fsm.NodeID) (Response, error) {
			return c.On(ctx, client, leader, request)
		})
}

// retryOnLeader calls attempt with the current leader until it succeeds, retry rejects its error, or timeout passes.
func retryOnLeader[Response any](ctx context.Context, c *Client, timeout time.Duration, retry func(error) bool,
	attempt func(context.Context, fsm.NodeID) (Response, error),
) (response Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		changed := c.cluster.Changed()
		if leader, ok := c.cluster.Leader(); ok {
			attemptCtx, stop := c.untilReplaced(ctx, leader)
			response, err = attempt(attemptCtx, leader)
			wasReplaced := stop()
			if err == nil {
				return response, nil
			}

			err = fmt.Errorf("call the leader: %w", err)
			if !wasReplaced && !retry(err) {
				return response, err
			}
		}
		select {
		case <-changed:
		case <-time.After(leaderRetryInterval):
		case <-ctx.Done():
			return response, cmp.Or(err, fmt.Errorf("the cluster has no leader: %w", ctx.Err()))
		}
	}
}

// untilReplaced returns a context that ends when another node leads, because a leader that hangs or is cut off never
// responds. stop reports whether that has happened.
func (c *Client) untilReplaced(ctx context.Context, leader fsm.NodeID) (_ context.Context, stop func() bool) {
	ctx, cancel := context.WithCancel(ctx)

	var replaced bool
	var watching sync.WaitGroup
	watching.Go(func() {
		for ctx.Err() == nil {
			changed := c.cluster.Changed()
			if current, ok := c.cluster.Leader(); ok && current != leader {
				replaced = true
				cancel()
			}

			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})

	return ctx, func() bool {
		cancel()
		watching.Wait()
		return replaced
	}
}
