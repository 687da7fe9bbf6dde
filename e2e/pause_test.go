package e2e

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// measurePauses polls the nodes until the returned function is called. That function returns
// the longest time for which one of them did not respond. A test may blame a timeout on a busy
// machine only if this measurement is long enough to explain it.
func measurePauses(t *testing.T, nodes ...*testcluster.Node) (longest func() time.Duration) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	pauses := make([]time.Duration, len(nodes))
	var probes sync.WaitGroup
	for i, n := range nodes {
		url, start := n.API+"/healthz", time.Now()
		probes.Go(func() { pauses[i] = longestSilence(ctx, url, start) })
	}
	longest = func() time.Duration {
		stop()
		probes.Wait()
		return slices.Max(pauses)
	}
	t.Cleanup(func() { longest() })
	return longest
}

// longestSilence polls url until ctx ends, and returns the longest time without a response.
func longestSilence(ctx context.Context, url string, last time.Time) (longest time.Duration) {
	for ctx.Err() == nil {
		if responds(ctx, url) {
			longest, last = max(longest, time.Since(last)), time.Now()
		}
		time.Sleep(50 * time.Millisecond)
	}
	return max(longest, time.Since(last))
}

func responds(ctx context.Context, url string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	return err == nil && resp.Body.Close() == nil
}

// TestMeasurePauses checks the measurement itself: it includes a pause, and excludes the time in
// which the node responds.
func TestMeasurePauses(t *testing.T) {
	t.Parallel()
	const stopped, responding = time.Second, time.Second
	n := cluster(t, testcluster.Options{Nodes: 1}).Nodes[0]
	start := time.Now()
	longestPause := measurePauses(t, n)
	time.Sleep(responding)
	must(t, n.Signal(syscall.SIGSTOP))
	time.Sleep(stopped)
	must(t, n.Signal(syscall.SIGCONT))
	time.Sleep(responding)
	if got, total := longestPause(), time.Since(start); got < stopped*9/10 || got > total-responding/2 {
		t.Errorf("measured %s for a pause of %s within %s", got, stopped, total)
	}
}
