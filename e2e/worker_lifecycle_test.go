package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// countingJob is a job that prints numbered lines until it is released. It then saves the artifact "result".
type countingJob struct {
	api.Job
	c       *client.Client
	release func()
}

const countingPipeline = smallJob + `
artifacts: {paths: [result]}
steps:
  - command: |
      echo "pid $$"
      i=0; until test -e RELEASE; do echo "line $i"; i=$((i+1)); sleep 0.05; done
      echo "total $i"; echo done > result
`

// startCounting starts a countingJob, and waits until it has printed some lines.
func startCounting(t *testing.T, c *client.Client, r *testcluster.Repository) countingJob {
	t.Helper()
	file := filepath.Join(t.TempDir(), "release")
	id := trigger(t, c, r, commit(t, r, strings.ReplaceAll(countingPipeline, "RELEASE", file))).ID
	j := countingJob{awaitRunning(t, c, id, "build"), c, func() { must(t, os.WriteFile(file, nil, 0o600)) }}
	awaitLog(t, c, j.ID, "line 3\n")
	return j
}

func (j countingJob) log(t *testing.T, attempt int) string {
	t.Helper()
	var text strings.Builder
	must(t, j.c.ReadLog(deadline(t, waitTimeout), j.ID, attempt, &text))
	return withoutCommands(text.String())
}

// number returns the number after a word at the start of a line.
func number(t *testing.T, log, word string) int {
	t.Helper()
	_, rest, _ := strings.Cut("\n"+log, "\n"+word+" ")
	text, _, _ := strings.Cut(rest, "\n")
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("the log has no %s:\n%s", word, log)
	}
	return n
}

// awaitMoreLines waits until the job's log has grown by a second's output.
func (j countingJob) awaitMoreLines(t *testing.T) {
	t.Helper()
	var want int
	await(t, "more lines", func(ctx context.Context) (bool, error) {
		var text strings.Builder
		err := j.c.ReadLog(ctx, j.ID, 0, &text)
		lines := strings.Count(text.String(), "\nline ")
		if want == 0 && err == nil {
			want = lines + 20
		}
		return err == nil && lines >= want, err
	})
}

// finish releases the job. It must pass with one attempt on each of the workers, and with its whole log and its artifact.
func (j countingJob) finish(t *testing.T, workers ...*testcluster.Worker) api.Job {
	t.Helper()
	j.release()
	b := awaitEnd(t, j.c, j.Build)
	wantStatus(t, b, fsm.Passed)
	wantAttemptsOn(t, b, "build", workers...)
	if log := j.log(t, 0); !hasNumberedLines(log, number(t, log, "total")) {
		t.Errorf("the log has missing or repeated lines:\n%s", log)
	}
	wantArtifact(t, j.c, j.ID, "result", "done\n")
	return job(t, b, "build")
}

// awaitAttemptOn waits until the job is running on a worker.
func (j countingJob) awaitAttemptOn(t *testing.T, w *testcluster.Worker) {
	t.Helper()
	awaitBuild(t, j.c, j.Build, "the job runs on "+w.Name, func(b api.Build) bool {
		current := job(t, b, "build")
		return current.Status == fsm.Running && current.Node == w.ID
	})
}

// wantFirstLines checks that the log of the first attempt has no gap, and the lines that startCounting has seen.
func (j countingJob) wantFirstLines(t *testing.T) {
	t.Helper()
	log := j.log(t, 1)
	if lines := strings.Count(log, "\nline "); lines < 4 || !hasNumberedLines(log, lines) {
		t.Errorf("the log of the first attempt is:\n%s", log)
	}
}

// TestWorkerLifecycle starts, stops and revokes workers. Each scenario has its own repository and workers.
func TestWorkerLifecycle(t *testing.T) {
	t.Parallel()
	tc := cluster(t, planOnly(3, "--lost-after", "15s"))
	for name, scenario := range map[string]func(*testing.T, *testcluster.Cluster){
		"live log and shell": workerIsReachable, "requeue": workerRequeues, "drain": workerDrains, "restart": workerRestarts,
		"ephemeral": ephemeralWorker, "revocation": workerIsRevoked, "vanish": workerVanishes, "tokens": invalidWorkerTokens,
		"exclusive job": workerStopsExclusiveJob, "copy": workerIsCopied,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); scenario(t, tc) })
	}
}

// workerIsReachable follows a job and opens a shell in it through each node.
func workerIsReachable(t *testing.T, tc *testcluster.Cluster) {
	r := repository(t)
	w := startWorker(t, tc, repoToken(t, tc, r).Secret)
	j := startCounting(t, anyNode(t, tc), r)
	var followers []*exec.Cmd
	for _, n := range tc.Nodes {
		caughtUpClient(t, n, j.Build)
		if out, err := runNarwhal(t, n, "", "shell", j.ID.String(), "--", "ls"); err != nil || out != "narwhal.yml\n" {
			t.Errorf("the shell through %s printed %q: %v", n.Name, out, err)
		}
		cmd := exec.CommandContext(deadline(t, waitTimeout), binary, "logs", "-f", j.ID.String(), "--addr", n.API, "--data-dir", n.Dir)
		out := &tailBuffer{}
		cmd.Stdout, cmd.Stderr = out, out
		must(t, cmd.Start())
		followers = append(followers, cmd)
		await(t, "live output through "+n.Name, func(context.Context) (bool, error) {
			return strings.Contains(out.String(), "\nline "), fmt.Errorf("got %q", out)
		})
	}
	j.finish(t, w)
	total := number(t, j.log(t, 0), "total")
	for _, cmd := range followers {
		if err := cmd.Wait(); err != nil || !strings.Contains(fmt.Sprint(cmd.Stdout), fmt.Sprintf("line %d\ntotal %d\n", total-1, total)) {
			t.Errorf("%s: %v\n%s", cmd, err, cmd.Stdout)
		}
	}
}

func workerRequeues(t *testing.T, tc *testcluster.Cluster) {
	r := repository(t)
	token := repoToken(t, tc, r).Secret
	first := startWorker(t, tc, token)
	j := startCounting(t, anyNode(t, tc), r)
	pid := number(t, j.log(t, 1), "pid")
	must(t, first.Stop()) // no other worker could take the job
	must(t, first.Exit())
	if !processExited(t, pid) {
		t.Error("the step is still running")
	}
	if current, err := j.c.BuildConsistent(t.Context(), j.Build); err != nil || job(t, current, "build").Status != fsm.Queued {
		t.Errorf("want the job queued when its worker has exited: %s %v", summarize(current), err)
	}
	awaitRegistered(t, tc, first, false)
	must(t, first.Vanish())
	second := startWorker(t, tc, token)
	j.awaitAttemptOn(t, second)
	wantOutput(t, j.finish(t, first, second).Attempts[0].Reason, "was stopped")
	j.wantFirstLines(t)
}

// workerStopsExclusiveJob checks that a job with on_node_loss: fail is not requeued.
func workerStopsExclusiveJob(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	w := startWorker(t, tc, repoToken(t, tc, r).Secret)
	id := trigger(t, c, r, commit(t, r, smallJob+"on_node_loss: fail\nsteps: [{command: 'echo pid $$; sleep 600'}]\n")).ID
	j := awaitRunning(t, c, id, "build")
	awaitLog(t, c, j.ID, "pid ")
	must(t, w.Stop())
	if strings.Contains(w.Log(), "without a response") {
		t.Errorf("the worker has waited in vain:\n%s", w.Log())
	}
	must(t, w.Vanish())
	b := awaitEnd(t, c, id)
	wantStatus(t, b, fsm.Errored)
	wantAttemptsOn(t, b, "build", w)
	if !processExited(t, number(t, logText(t, c, j.ID), "pid")) {
		t.Error("the step is still running")
	}
}

func workerDrains(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	token := repoToken(t, tc, r).Secret
	first := startWorker(t, tc, token, "--on-stop", "drain")
	j := startCounting(t, c, r)
	must(t, first.Signal(syscall.SIGTERM))
	awaitState(t, tc, "the worker to be drained", func(s *fsm.State) error {
		if n, ok := s.Node(first.ID); !ok || !n.Drained {
			return fmt.Errorf("it is %+v", n)
		}
		return nil
	})
	next := trigger(t, c, r, commit(t, r, smallJob+passingSteps)).ID
	awaitBuild(t, c, next, "it is planned", func(b api.Build) bool { return len(b.Jobs) > 1 })
	j.awaitMoreLines(t)
	j.release()
	must(t, first.WaitExit(deadline(t, waitTimeout)))
	must(t, first.Vanish())
	j.finish(t, first)
	second := startWorker(t, tc, token)
	wantAttemptsOn(t, awaitEnd(t, c, next), "build", second)
}

// workerRestarts checks that a worker keeps its identity, and needs no token for that.
func workerRestarts(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	w := startWorker(t, tc, workerToken(t, tc, api.NewWorkerToken{Repos: []string{r.Name}, SingleUse: true}).Secret)
	for _, stop := range []func() error{w.Stop, w.Kill, func() error { return nil }} {
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+passingSteps)).ID)
		wantStatus(t, b, fsm.Passed)
		must(t, stop())
		if !w.Running() {
			w.Args = append(w.Args, "--token-file", "")
			must(t, w.Start(deadline(t, waitTimeout)))
		}
	}
}

func ephemeralWorker(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	token := repoToken(t, tc, r).Secret
	id := trigger(t, c, r, commit(t, r, smallJob+`
artifacts: {paths: [result]}
jobs:
  one: {steps: [{command: 'echo spoken; echo done > result'}]}
  two: {steps: [{command: 'echo spoken; echo done > result'}]}
`)).ID
	awaitBuild(t, c, id, "it is planned", func(b api.Build) bool { return len(b.Jobs) > 1 })
	first := startWorker(t, tc, token, "--ephemeral")
	must(t, first.WaitExit(deadline(t, waitTimeout)))
	awaitRegistered(t, tc, first, false)
	must(t, first.Launch())
	wantFinalExit(t, first, "has run its job")
	must(t, first.Vanish())

	// A token can also require it.
	second := startWorker(t, tc, workerToken(t, tc, api.NewWorkerToken{Repos: []string{r.Name}, Ephemeral: true}).Secret)
	must(t, second.WaitExit(deadline(t, waitTimeout)))
	must(t, second.Vanish())
	b := awaitEnd(t, c, id)
	wantStatus(t, b, fsm.Passed)
	for name, w := range map[string]*testcluster.Worker{"one": first, "two": second} {
		wantAttemptsOn(t, b, name, w)
		wantLogLines(t, c, job(t, b, name).ID, "spoken")
		wantArtifact(t, c, job(t, b, name).ID, "result", "done\n")
	}
}

func workerIsRevoked(t *testing.T, tc *testcluster.Cluster) {
	r := repository(t)
	token := repoToken(t, tc, r)
	busy := startWorker(t, tc, token.Secret)
	j := startCounting(t, anyNode(t, tc), r)
	pid := number(t, j.log(t, 1), "pid")
	awaitLogReplica(t, tc, j.ID, "line 3\n") // a revoked worker can send nothing
	idle := startWorker(t, tc, token.Secret)
	awaitRegistered(t, tc, idle, true)
	began := time.Now()
	must(t, j.c.RevokeWorkerToken(t.Context(), token.Name))
	wantFinalExit(t, busy, "revoked")
	wantFinalExit(t, idle, "revoked")
	t.Logf("the workers exited after %s", time.Since(began))
	if !processExited(t, pid) {
		t.Error("the step is still running")
	}
	must(t, busy.Launch())
	wantFinalExit(t, busy, "(?s)revoked.*revoked")
	other := startWorker(t, tc, repoToken(t, tc, r).Secret)
	j.awaitAttemptOn(t, other)
	wantOutput(t, j.finish(t, busy, other).Attempts[0].Reason, "revoked")
	j.wantFirstLines(t)
}

func workerVanishes(t *testing.T, tc *testcluster.Cluster) {
	r := repository(t)
	token := repoToken(t, tc, r).Secret
	first := startWorker(t, tc, token)
	j := startCounting(t, anyNode(t, tc), r)
	awaitLogReplica(t, tc, j.ID, "line 3\n")
	must(t, first.Vanish())
	j.wantFirstLines(t)
	second := startWorker(t, tc, token)
	j.awaitAttemptOn(t, second)
	j.wantFirstLines(t)
	j.finish(t, first, second)
	awaitState(t, tc, "the first log to be sealed", func(s *fsm.State) error {
		if stored, _ := s.Job(j.ID); stored.Attempts[0].Log == nil || len(stored.Attempts[0].Log.Holders) != 2 {
			return fmt.Errorf("the attempt is %+v", stored.Attempts[0])
		}
		return nil
	})
	j.wantFirstLines(t)
	wantOutput(t, j.log(t, 1), "may be missing")
}

func invalidWorkerTokens(t *testing.T, tc *testcluster.Cluster) {
	repos := []string{repository(t).Name}
	wantRejected := func(token, message string) {
		t.Helper()
		wantFinalExit(t, startWorker(t, tc, token), message)
	}
	single := workerToken(t, tc, api.NewWorkerToken{Repos: repos, SingleUse: true}).Secret
	awaitRegistered(t, tc, startWorker(t, tc, single), true)
	wantRejected(single, "has used the single-use token")

	wrong, err := tunnel.ParseToken(single)
	must(t, err)
	wrong.Secret[0]++
	wantRejected(wrong.Text(), "revoked, or is not from this cluster")
	foreign, _ := tunnel.NewToken([]byte("the secret of another cluster"))
	wantRejected(foreign, "does not belong to the cluster")

	expiring := workerToken(t, tc, api.NewWorkerToken{Repos: repos, ExpiresIn: "1s"})
	await(t, "the token to expire", func(context.Context) (bool, error) { return time.Now().After(expiring.Expires), nil })
	wantRejected(expiring.Secret, "has expired")

	n := tc.Nodes[0]
	_, stderr, code := cli(t, nil, "worker", "--join", n.API, "--token-file", n.JoinToken(), "--data-dir", t.TempDir())
	if code == 0 || !strings.Contains(stderr, "join token of nodes") {
		t.Errorf("with a node's join token: exit status %d: %s", code, stderr)
	}
}
