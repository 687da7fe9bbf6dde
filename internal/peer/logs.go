package peer

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
)

// logChunkTimeout limits one request with log chunks, so that a slow node does not delay replication to the others.
const logChunkTimeout = 10 * time.Second

// SendLogChunks sends new parts of job logs to the node that keeps their replicas.
func (c *Client) SendLogChunks(ctx context.Context, node fsm.NodeID, chunks []copies.Chunk) (copies.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, logChunkTimeout)
	defer cancel()
	return copies.Send(ctx, c.transport, c.self(), nodeURL(node, api.CopiesPath), chunks)
}

// FetchLog downloads a job log from the log replicator of another node.
func (c *Client) FetchLog(ctx context.Context, node fsm.NodeID, want copies.FetchRequest) (io.ReadCloser, error) {
	return copies.Fetch(ctx, c.transport, c.self(), nodeURL(node, api.CopiesPath), want)
}

// RegisterSealedLogs asks the leader to record sealed logs in the state. It returns one result for each log: nil,
// [fsm.ErrNotEnded] if the attempt has not ended yet, or [fsm.ErrStale].
func (c *Client) RegisterSealedLogs(ctx context.Context, seals []fsm.SealLog) ([]error, error) {
	var results []api.SealResult
	if _, err := c.callLeader(ctx, api.SealsPath, seals, &results); err != nil {
		return nil, err
	}
	if len(results) != len(seals) {
		return nil, fmt.Errorf("register sealed logs: the leader returned %d results for %d logs", len(results), len(seals))
	}
	errs := make([]error, len(seals))
	for i, result := range results {
		switch result {
		case api.SealRecorded:
		case api.SealEarly:
			errs[i] = fsm.ErrNotEnded
		default:
			errs[i] = fsm.ErrStale
		}
	}
	return errs, nil
}
