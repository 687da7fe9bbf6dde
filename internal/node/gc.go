package node

import (
	"context"
	"runtime/metrics"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	gcTuneInterval = 2 * time.Second
	minGCPercent   = 25
)

// tuneGC keeps the history's indexes from counting twice in the node's memory. It runs until ctx is done.
//
// By default, the heap may grow by its live size between collections. The indexes are large, but produce no garbage
// and have few pointers to scan. Leaving them out gives about as many collections as without a history.
func (n *node) tuneGC(ctx context.Context) error {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	current := 100
	for backoff.Sleep(ctx, gcTuneInterval) {
		metrics.Read(live)
		if percent := gcPercent(live[0].Value.Uint64(), n.history.IndexBytes()); percent != current {
			n.process.SetGCPercent(percent)
			current = percent
		}
	}
	return nil
}

// gcPercent returns the GOGC value at which the heap grows by the size of its live data other than the indexes.
func gcPercent(liveBytes, indexBytes uint64) int {
	if indexBytes == 0 {
		return 100
	}
	return max(minGCPercent, 100-int(100*indexBytes/max(liveBytes, indexBytes))) //nolint:gosec // at most 100
}
