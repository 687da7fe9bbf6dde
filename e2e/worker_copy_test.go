package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// workerIsCopied starts workers from copies of one data directory, as machines from one image would. No job
// is running when a copy starts, because on one host it would kill the job's processes as its own leftovers.
func workerIsCopied(t *testing.T, tc *testcluster.Cluster) {
	const message = "has started from another copy of"
	r := repository(t)
	token := repoToken(t, tc, r).Secret
	original := startWorker(t, tc, token)
	awaitRegistered(t, tc, original, true)
	must(t, original.Stop())
	awaitRegistered(t, tc, original, false)
	identity, err := os.ReadFile(filepath.Join(original.Dir, "worker.json"))
	must(t, err)
	startCopy := func() *testcluster.Worker {
		w := newWorker(t, tc, tc.Nodes[0].API, token)
		must(t, os.MkdirAll(w.Dir, 0o700))
		must(t, os.WriteFile(filepath.Join(w.Dir, "worker.json"), identity, 0o600))
		must(t, w.Start(deadline(t, waitTimeout)))
		return w
	}

	first := startCopy()
	startCounting(t, anyNode(t, tc), r).finish(t, first)
	second := startCopy()
	wantFinalExit(t, first, message)

	// After a restart, the copies are older than the worker that the cluster knows.
	must(t, second.Stop())
	must(t, second.Start(deadline(t, waitTimeout)))
	startCounting(t, anyNode(t, tc), r).finish(t, second)
	wantFinalExit(t, startCopy(), message)
	startCounting(t, anyNode(t, tc), r).finish(t, second)
}
