package e2e

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// deployJob is a job that must not run on two nodes at once. It keeps writing to two files, ignores SIGTERM, and has
// a child in a separate session.
const deployJob = `
on_node_loss: fail
steps:
  - command: |
      trap '' TERM
      setsid sh -c 'while :; do echo . >> away; sleep 0.05; done' &
      while :; do echo . >> here; sleep 0.05; done
`

// TestExclusiveJobIsFenced kills or freezes narwhal on the node of a job that must not run on two nodes at once. All
// of the job's processes must have stopped before the leader declares it lost.
func TestExclusiveJobIsFenced(t *testing.T) {
	t.Parallel()
	for executor, file := range map[string]string{"process": smallJob + deployJob, "docker": inBusybox + deployJob} {
		t.Run(executor, func(t *testing.T) {
			start := cluster
			if executor == "docker" {
				start = func(t *testing.T, opts testcluster.Options) *testcluster.Cluster {
					tc, _ := dockerCluster(t, opts)
					return tc
				}
			}
			// a killed node removes its pre-warmed containers only some time after its restart
			tc := start(t, testcluster.Options{Args: []string{"--warm", "0"}})
			t.Run("narwhal is killed", func(t *testing.T) {
				checkFencing(t, tc, file, (*testcluster.Node).Kill,
					func(n *testcluster.Node) error { return n.Start(deadline(t, waitTimeout)) })
			})
			t.Run("narwhal is frozen", func(t *testing.T) {
				checkFencing(t, tc, file, func(n *testcluster.Node) error { return n.Signal(syscall.SIGSTOP) },
					func(n *testcluster.Node) error { return n.Signal(syscall.SIGCONT) })
			})
		})
	}
}

func checkFencing(t *testing.T, tc *testcluster.Cluster, file string, stop, resume func(*testcluster.Node) error) {
	n, r := follower(t, tc), repository(t)
	c := nodeClient(t, leader(t, tc))
	var created api.Build
	withOnlyNode(t, tc, n, func() {
		created = trigger(t, c, r, commit(t, r, file))
		awaitWriting(t, tc, awaitRunning(t, c, created.ID, "build"))
	})
	must(t, stop(n))
	b := awaitEnd(t, c, created.ID)
	j := job(t, b, "build")
	if j.Attempts[0].Node != n.ID || j.Cause != fsm.CauseNodeLost || len(j.Attempts) != 1 {
		t.Errorf("want one attempt, lost with its node: %s", summarize(b))
	}
	again, err := c.RetryBuild(deadline(t, waitTimeout), created.ID, "")
	must(t, err)
	second := awaitRunning(t, c, again.ID, "build")
	if second.Node == n.ID {
		t.Errorf("the retry runs on the lost node: %s", summarize(again))
	}
	awaitWriting(t, tc, second)
	if last, lost := lastWrite(t, n, j), j.Attempts[0].EndedAt; !last.Before(lost) {
		t.Errorf("the job was declared lost at %s, but still wrote at %s", lost, last)
	}
	_, err = c.CancelBuild(deadline(t, waitTimeout), again.ID)
	must(t, err)
	must(t, resume(n))
	settle(t, tc)
	awaitEnd(t, c, again.ID)
	await(t, "the workspace to be removed", func(context.Context) (bool, error) {
		_, err := os.Stat(workspace(n, j))
		return errors.Is(err, fs.ErrNotExist), err
	})
}

// TestExclusiveJobSurvivesRestart kills narwhal on the node of a job with on_node_loss: fail, and restarts it before
// the lease expires. The job must keep running under the new process's lease.
func TestExclusiveJobSurvivesRestart(t *testing.T) {
	t.Parallel()
	const lease = 40 * time.Second
	tc, _ := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{"--lost-after", lease.String()}})
	c, r, n := anyNode(t, tc), repository(t), tc.Nodes[0]
	created := trigger(t, c, r, commit(t, r, inBusybox+deployJob))
	j := awaitRunning(t, c, created.ID, "build")
	awaitWriting(t, tc, j)
	must(t, n.Kill())
	leaseEnd := time.Now().Add(lease) // the old lease has expired by then
	must(t, n.Start(deadline(t, waitTimeout)))
	await(t, "the job to outlive the old lease", func(context.Context) (bool, error) { return lastWrite(t, n, j).After(leaseEnd), nil })
	c = anyNode(t, tc)
	_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
	if b := awaitEnd(t, c, created.ID); b.Status != fsm.Canceled || len(job(t, b, "build").Attempts) != 1 {
		t.Errorf("want one attempt, canceled: %s", summarize(b))
	}
}

// awaitWriting waits until a deployJob has started to write.
func awaitWriting(t *testing.T, tc *testcluster.Cluster, j api.Job) {
	t.Helper()
	await(t, "the job to write", func(context.Context) (bool, error) {
		return !lastWrite(t, nodeByID(t, tc, j.Node), j).IsZero(), nil
	})
}

// workspace returns the workspace directory of a job's first attempt on n.
func workspace(n *testcluster.Node, j api.Job) string {
	return filepath.Join(n.Dir, "attempts", j.ID.String()+"-1", "src")
}

// lastWrite returns when a deployJob last wrote to its files, or zero if it has not created both.
func lastWrite(t *testing.T, n *testcluster.Node, j api.Job) (last time.Time) {
	t.Helper()
	for _, name := range []string{"here", "away"} {
		info, err := os.Stat(filepath.Join(workspace(n, j), name))
		if errors.Is(err, fs.ErrNotExist) {
			return time.Time{}
		}
		must(t, err)
		if info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}
