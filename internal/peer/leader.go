package peer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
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

// callLeader posts request to the leader as JSON and decodes the reply into response. It retries while the leadership
// changes. hasBody is false if the leader replied 204 No Content.
func (c *Client) callLeader(ctx context.Context, path string, request, response any) (hasBody bool, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		_, changed := c.cluster.Watch()
		if leader, ok := c.leader(); ok {
			var retry bool
			if hasBody, retry, err = c.tryLeader(ctx, nodeURL(leader, path), body, response); !retry {
				return hasBody, err
			}
		}
		select {
		case <-changed:
		case <-time.After(leaderRetryInterval):
		case <-ctx.Done():
			return false, cmp.Or(err, ctx.Err())
		}
	}
}

// tryLeader makes one attempt of callLeader.
func (c *Client) tryLeader(ctx context.Context, url string, body []byte, response any) (hasBody, retry bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return false, false, err
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return false, ctx.Err() == nil, fmt.Errorf("call the leader: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	switch {
	case resp.StatusCode == http.StatusNoContent:
		return false, false, nil
	case resp.StatusCode == http.StatusOK && response != nil:
		return true, false, json.NewDecoder(resp.Body).Decode(response)
	default:
		return false, resp.StatusCode == http.StatusServiceUnavailable, fmt.Errorf("call the leader: %w", statusError(resp))
	}
}
