package chaos

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// HistoryWindow is the number of finished builds that the nodes of a run should keep in the state. With it, the leader
// writes a segment every 4 builds, and merges the segments about every 60.
const HistoryWindow = 16

// segmentInterval is the time between two readings of the manifest.
const segmentInterval = 5 * time.Second

// segmentWatcher records the segments that the manifest has listed during a run.
type segmentWatcher struct {
	token string          // of an admin; it outlasts a key rotation
	seen  map[string]bool // by digest
}

// watchSegments reads the manifest from one node after another, until ctx is done.
func (l *load) watchSegments(ctx context.Context) {
	for i := 0; backoff.Sleep(ctx, segmentInterval); i++ {
		state, err := l.segments.readState(ctx, l.addrs[i%len(l.addrs)])
		if err != nil {
			continue // the node has a fault
		}
		for _, s := range state.Manifest().Segments {
			l.segments.seen[s.Digest] = true
		}
	}
}

// readState returns a node's own copy of the state. Unlike a backup, that request adds nothing to the audit log.
func (w segmentWatcher) readState(ctx context.Context, addr string) (*fsm.State, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, addr+"/api/v1/snapshot?stale=true", nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+w.token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read the state of %s: %s", addr, resp.Status)
	}
	state, _, err := fsm.RestorePrefix(resp.Body)
	return state, err
}

// checkArchive counts the builds that have left the state and the segments that have left the manifest. No segment may
// be lost.
func (c *checker) checkArchive(ctx context.Context) error {
	leader, err := c.config.Cluster.Leader(ctx)
	if err != nil {
		return err
	}
	state, err := c.load.segments.readState(ctx, leader.API)
	if err != nil {
		return err
	}
	r, seen := c.report, c.load.segments.seen
	for _, req := range c.load.requests {
		if _, inState := state.Build(req.build); !inState {
			r.Archived++
		}
	}
	r.Compacted = len(seen)
	for _, s := range state.Manifest().Segments {
		if seen[s.Digest] {
			r.Compacted--
		}
		if s.Lost {
			r.addFinding(&r.Lost, "no node has segment %s, with builds %d to %d", s.Digest, s.First, s.Last)
		}
	}
	return nil
}
