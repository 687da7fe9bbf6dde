package localcluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/codepr/narwhal/api/client"
)

// pollInterval is the interval of Await. The state of another process can only be polled.
const pollInterval = 20 * time.Millisecond

// Await calls check until it returns true. If ctx is done first, the returned error reads "wait for <description>"
// and includes the last error from check.
func Await(ctx context.Context, description string, check func(context.Context) (bool, error)) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	var last error
	for {
		done, err := check(ctx)
		if done {
			return nil
		}
		if err != nil {
			last = err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("wait for %s: %w", description, ctx.Err()), last)
		}
	}
}

// Diverged waits until the leader and the other voters have applied the same Raft index. It returns the number of
// voters whose state hash differs from the leader's.
func Diverged(ctx context.Context, leader *client.Client, others []*client.Client) (different int, err error) {
	err = Await(ctx, "all voters to reach the same index", func(ctx context.Context) (bool, error) {
		want, err := leader.Copy(ctx)
		if err != nil {
			return false, err
		}
		different = 0
		for i, c := range others {
			got, err := c.Copy(ctx)
			if err != nil {
				return false, err
			}
			if got.Index != want.Index { // the voter lags, or an entry was committed in between
				return false, fmt.Errorf("voter %d is at index %d, the leader was at %d", i+1, got.Index, want.Index)
			}
			if got.Hash != want.Hash {
				different++
			}
		}
		return true, nil
	})
	return different, err
}
