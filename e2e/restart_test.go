package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestJobsSurviveRestart kills narwhal while twenty jobs run, replaces its binary, and restarts it: at once, a
// little later, and after the jobs have ended. Each job must have its normal result, and its log must have each line
// once and in order.
func TestJobsSurviveRestart(t *testing.T) {
	t.Parallel()
	nodeBinary := filepath.Join(t.TempDir(), "narwhal")
	copyFile(t, nodeBinary, binary)
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1, Binary: nodeBinary, Args: []string{"--cpu", "8", "--memory", "8Gi"}})
	n := tc.Nodes[0]
	for _, downtime := range []time.Duration{0, 5 * time.Second, 30 * time.Second} {
		t.Run("down for "+downtime.String(), func(t *testing.T) {
			created := startCountingJobs(t, tc)
			must(t, n.Kill())
			releaseCountingJobs(t, tc, created)
			copyFile(t, nodeBinary, binary) // like an upgrade: a new file at the same path
			sleep(t, downtime)
			must(t, n.Start(deadline(t, waitTimeout)))
			settle(t, tc)
			c := anyNode(t, tc)
			b := awaitEnd(t, c, created.ID)
			for i := range countingJobs {
				wantUndisturbed(t, c, e, b, i, 1)
			}
		})
	}
}

// TestRestartWithin is like TestJobsSurviveRestart with one of three nodes, whose host stays up. If narwhal returns
// within --restart-within, its jobs are unaffected. If it returns later, its jobs have been retried elsewhere, and
// it must remove their containers.
func TestRestartWithin(t *testing.T) {
	t.Parallel()
	for when, within := range map[string]string{"in time": "10m", "too late": "0s"} {
		t.Run(when, func(t *testing.T) {
			tc, e := dockerCluster(t, testcluster.Options{Args: []string{ // two nodes can hold all the jobs
				"--cpu", "1100m", "--memory", "8Gi", "--warm", "0", "--lost-after", "30s", "--restart-within", within,
			}})
			restartOneOfThree(t, tc, e, when == "too late")
		})
	}
}

func restartOneOfThree(t *testing.T, tc *testcluster.Cluster, e engine, late bool) {
	created := startCountingJobs(t, tc)
	n := busyFollower(t, tc, created)
	must(t, n.Kill())
	releaseCountingJobs(t, tc, created)
	if late {
		awaitBuild(t, anyNode(t, tc), created.ID, "the jobs on the killed node are lost", func(b api.Build) bool {
			return !slices.ContainsFunc(b.Jobs, func(j api.Job) bool {
				return j.Kind == fsm.KindRun && j.Attempts[0].Node == n.ID && j.Attempts[0].Cause != fsm.CauseNodeLost
			})
		})
	} else {
		sleep(t, 40*time.Second)
	}
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	c := anyNode(t, tc)
	b := awaitEnd(t, c, created.ID)
	moved := 0
	for i := range countingJobs {
		attempts := 1
		if a := job(t, b, fmt.Sprintf("j%d", i)).Attempts; late && a[0].Node == n.ID {
			if a[0].Cause != fsm.CauseNodeLost {
				t.Errorf("want the first attempt of j%d to be lost: %s", i, summarize(b))
			}
			attempts, moved = 2, moved+1
		}
		wantUndisturbed(t, c, e, b, i, attempts)
	}
	if late && moved == 0 {
		t.Errorf("no job was rescheduled: %s", summarize(b))
	}
	await(t, "the containers to be removed", func(context.Context) (bool, error) {
		left := 0
		for _, j := range b.Jobs {
			left += len(e.containers(t, j.ID))
		}
		return left == 0, fmt.Errorf("%d containers", left)
	})
}

// busyFollower returns a follower that runs some of the build's jobs.
func busyFollower(t *testing.T, tc *testcluster.Cluster, b api.Build) *testcluster.Node {
	t.Helper()
	leaderNode := leader(t, tc)
	for _, j := range b.Jobs {
		if n := nodeByID(t, tc, j.Node); j.Kind == fsm.KindRun && n != leaderNode {
			return n
		}
	}
	t.Fatalf("all jobs run on the leader: %s", summarize(b))
	return nil
}

// countingJobs is the number of jobs that startCountingJobs starts, j0 to j19. Every fifth fails. Each prints at
// least forty numbered lines, continues until it is released, and then prints the total.
const countingJobs = 20

// startCountingJobs starts the jobs and returns once all are running. They run until releaseCountingJobs is called.
func startCountingJobs(t *testing.T, tc *testcluster.Cluster) api.Build {
	t.Helper()
	c, r := anyNode(t, tc), repository(t)
	var file strings.Builder
	file.WriteString("image: " + busyboxImage + "\nresources: {cpu: 100m, memory: 32Mi}\njobs:\n")
	for i := range countingJobs {
		exitCode := 0
		if i%5 == 4 {
			exitCode = 7
		}
		fmt.Fprintf(&file, "  j%d:\n    steps:\n      - command: 'i=0; while [ $i -lt 40 ] || [ -e hold$NARWHAL_ATTEMPT ]; do echo line $i; i=$((i+1)); sleep 0.5; done; echo $i lines; exit %d'\n      - command: echo second\n", i, exitCode)
	}
	sha, err := r.Commit("twenty", map[string]string{"narwhal.yml": file.String(), "hold1": ""})
	must(t, err)
	var b api.Build
	n := 0
	// the engine starts them one at a time
	err = c.FollowBuild(deadline(t, 3*waitTimeout), trigger(t, c, r, sha).ID, func(latest api.Build) error {
		b, n = latest, 0
		for _, j := range b.Jobs {
			if j.Kind == fsm.KindRun && j.Status == fsm.Running {
				n++
			}
		}
		if n == countingJobs {
			return errStopFollowing
		}
		return nil
	})
	if !errors.Is(err, errStopFollowing) {
		t.Fatalf("%d of %d jobs are running: %v", n, countingJobs, err)
	}
	return b
}

// releaseCountingJobs lets the jobs from startCountingJobs finish.
func releaseCountingJobs(t *testing.T, tc *testcluster.Cluster, b api.Build) {
	t.Helper()
	for _, j := range b.Jobs {
		if j.Kind == fsm.KindRun {
			must(t, os.Remove(filepath.Join(workspace(nodeByID(t, tc, j.Node), j), "hold1")))
		}
	}
}

// wantUndisturbed checks that counting job i has its normal result and a complete log, after the given number of
// attempts.
func wantUndisturbed(t *testing.T, c *client.Client, e engine, b api.Build, i, attempts int) {
	t.Helper()
	j := job(t, b, fmt.Sprintf("j%d", i))
	want, code := fsm.Passed, 0
	if i%5 == 4 {
		want, code = fsm.Failed, 7
	}
	if j.Status != want || len(j.Attempts) != attempts || j.Attempts[attempts-1].ExitCode != code {
		t.Errorf("want %s with exit code %d at attempt %d: %s", want, code, attempts, summarize(b))
		return
	}
	if created := e.createdCount(t, j.ID); created != attempts {
		t.Errorf("the engine created %d containers for job %s", created, j.ID)
	}
	text := logText(t, c, j.ID)
	if n := strings.Count("\n"+text, "\nline "); n < 40 || !hasNumberedLines(text, n) ||
		!strings.Contains(text, fmt.Sprintf("\n%d lines\n", n)) {
		t.Errorf("the log of %s has missing or repeated lines:\n%s", j.Name, text)
	}
}

// hasNumberedLines reports whether text has "line 0" to "line n-1", once each and in order.
func hasNumberedLines(text string, n int) bool {
	next := 0
	for line := range strings.Lines(text) {
		number, ok := strings.CutPrefix(strings.TrimSpace(line), "line ")
		if !ok {
			continue
		}
		if number != fmt.Sprint(next) {
			return false
		}
		next++
	}
	return next == n
}

// sleep waits for d. Use it only when the duration itself is under test, such as a node's downtime.
func sleep(t *testing.T, d time.Duration) {
	t.Helper()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.Context().Done():
	}
}

// copyFile replaces a file, which may be a running binary, with a copy of another.
func copyFile(t *testing.T, to, from string) {
	t.Helper()
	syscall.ForkLock.RLock() // the copy cannot be run while another test's child has it open for writing
	defer syscall.ForkLock.RUnlock()

	in, err := os.Open(from)
	must(t, err)
	defer func() { _ = in.Close() }()
	out, err := os.OpenFile(to+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o755)
	must(t, err)
	_, err = io.Copy(out, in)
	must(t, err)
	must(t, out.Close())
	must(t, os.Rename(to+".new", to))
}

// TestRestartedNodeIsNotStale reads a build from a node that has just restarted. The build finished while that node
// was down.
func TestRestartedNodeIsNotStale(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{ApplyDelay: followerDelay})
	r := repository(t)
	sha := commit(t, r, smallJob+"steps: [{command: 'true'}]\n")
	n := follower(t, tc)
	for range 3 {
		must(t, n.Kill())
		c := anyNode(t, tc)
		created := trigger(t, c, r, sha)
		wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
		must(t, n.Start(deadline(t, waitTimeout)))
		// A new client sends no index to wait for.
		b, err := nodeClient(t, n).Build(deadline(t, waitTimeout), created.ID)
		if err != nil || b.Status != fsm.Passed {
			t.Fatalf("the restarted node returned build %d as %s, %v", created.ID, b.Status, err)
		}
		settle(t, tc)
	}
}
