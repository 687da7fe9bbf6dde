package peer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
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

func (c *Client) leader() (fsm.NodeID, bool) {
	m, _, ok := c.cluster.Leader()
	return fsm.NodeID(m.ID), ok
}

// OnLeader makes the call on the leader. It retries while the leader is unknown, does not respond, or responds with
// [ErrUnavailable], so the call must be idempotent.
func (c Call[Request, Response]) OnLeader(
	ctx context.Context, client *Client, request Request,
) (response Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout, leaderTimeout))
	defer cancel()
	for {
		_, changed := client.cluster.Watch()
		if leader, ok := client.leader(); ok {
			if response, err = c.On(ctx, client, leader, request); err == nil {
				return response, nil
			}
			err = fmt.Errorf("call the leader: %w", err)
			if !errors.Is(err, ErrUnavailable) && !errors.As(err, &noResponseError{}) {
				return response, err
			}
		}
		select {
		case <-changed:
		case <-time.After(leaderRetryInterval):
		case <-ctx.Done():
			return response, cmp.Or(err, ctx.Err())
		}
	}
}

// callLeader is OnLeader for the routes that have no Call yet. hasBody is false if the leader replied 204 No Content.
func (c *Client) callLeader(ctx context.Context, path string, request, response any) (hasBody bool, err error) {
	body, err := Call[any, json.RawMessage]{Path: path}.OnLeader(ctx, c, request)
	if err != nil || body == nil {
		return false, err
	}
	return true, json.Unmarshal(body, response)
}
