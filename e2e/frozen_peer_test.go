package e2e

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestFrozenPeerDoesNotBlockJobs freezes the only node that could store the second replica of a job's artifacts,
// just before they are sent. The connections from earlier jobs are still open. The job must finish anyway.
func TestFrozenPeerDoesNotBlockJobs(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 2, Args: fastFlags})
	n, other := tc.Nodes[0], tc.Nodes[1]
	c, r, gate := nodeClient(t, n), repository(t), filepath.Join(t.TempDir(), "sign")
	sha := commit(t, r, smallJob+"labels: {node: "+n.Name+`}
artifacts: {paths: [big]}
steps: [{command: "while [ ! -e `+gate+` ]; do sleep 0.05; done; head -c 32000000 /dev/urandom > big"}]
`)
	started := func() api.Build {
		return awaitBuild(t, c, trigger(t, c, r, sha).ID, "its step runs", func(b api.Build) bool {
			j, ok := findJob(b, "build")
			return ok && j.Status == fsm.Running
		})
	}
	var before []api.Build
	for range 6 {
		before = append(before, started())
	}
	must(t, os.WriteFile(gate, nil, 0o600))
	for _, b := range before {
		wantStatus(t, awaitEnd(t, c, b.ID), fsm.Passed)
	}
	must(t, os.Remove(gate))

	b := started()
	must(t, other.Signal(syscall.SIGSTOP))
	must(t, os.WriteFile(gate, nil, 0o600))
	wantStatus(t, awaitEnd(t, c, b.ID), fsm.Passed)
	must(t, other.Signal(syscall.SIGCONT))
}
