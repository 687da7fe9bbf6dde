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

// TestFrozenNodeKeepsNobodyWaiting freezes the only node that could take the second copy of
// a job's files, just before they go there. The connections that jobs before it have left are
// still open; the job ends all the same.
func TestFrozenNodeKeepsNobodyWaiting(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{Nodes: 2, Args: quick})
	n, other := l.Nodes[0], l.Nodes[1]
	c, r, sign := nodeClient(t, n), repository(t), filepath.Join(t.TempDir(), "sign")
	sha := commit(t, r, small+"labels: {node: "+n.Name+`}
artifacts: {paths: [big]}
steps: [{command: "while [ ! -e `+sign+` ]; do sleep 0.05; done; head -c 32000000 /dev/urandom > big"}]
`)
	started := func() api.Build {
		return until(t, c, trigger(t, c, r, sha).ID, "its step runs", func(b api.Build) bool {
			j, ok := find(b, "build")
			return ok && j.Status == fsm.Running
		})
	}
	var before []api.Build
	for range 6 {
		before = append(before, started())
	}
	must(t, os.WriteFile(sign, nil, 0o600))
	for _, b := range before {
		wantStatus(t, ended(t, c, b.ID), fsm.Passed)
	}
	must(t, os.Remove(sign))

	b := started()
	must(t, other.Signal(syscall.SIGSTOP))
	must(t, os.WriteFile(sign, nil, 0o600))
	wantStatus(t, ended(t, c, b.ID), fsm.Passed)
	must(t, other.Signal(syscall.SIGCONT))
}
