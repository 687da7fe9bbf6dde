package runner

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/executor"
)

// prefetchingExecutor counts the prefetches that have started and not been stopped.
type prefetchingExecutor struct {
	*fakeExecutor
	active atomic.Int32
}

func (e *prefetchingExecutor) Prefetch(context.Context, executor.Task) func() {
	e.active.Add(1)
	return func() { e.active.Add(-1) }
}

func TestImagesArePrefetchedDuringTheCheckout(t *testing.T) {
	n := newTestNode(t)
	e := &prefetchingExecutor{fakeExecutor: n.exec}
	n.adjust = func(c *Config) { c.Executor = e }
	var duringFetch atomic.Int32
	n.checkout.ensure = func(context.Context) error {
		duringFetch.Store(e.active.Load())
		return nil
	}
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	n.exec.exit(a, passed())
	n.leader.awaitOutcome(t, a)
	if during, after := duringFetch.Load(), e.active.Load(); during != 1 || after != 0 {
		t.Errorf("%d prefetches during the fetch and %d after the job, want 1 and 0", during, after)
	}
}
