package e2e

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestBuild builds many kinds of pipeline on one cluster.
func TestBuild(t *testing.T) {
	tc := sharedCluster(t)
	for name, test := range map[string]func(*testing.T, *testcluster.Cluster){
		"several jobs":    severalJobs,
		"environment":     stepEnvironment,
		"step fails":      stepFails,
		"timeout":         jobTimeout,
		"invalid file":    invalidFile,
		"large files":     largeFiles,
		"no file":         noFile,
		"YAML bomb":       yamlBomb,
		"no checkout":     cloneSkip,
		"cancel":          cancelRunning,
		"cancel queued":   cancelQueued,
		"retry":           retryBuild,
		"retry failed":    retryFailed,
		"idempotency key": idempotencyKey,
		"logs":            followLogs,
		"why":             whyWaiting,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, tc)
		})
	}
}

func severalJobs(t *testing.T, tc *testcluster.Cluster) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, ran.file(smallJob+`
name: several
jobs:
  publish:
    needs: [test, lint]
    steps: [{command: echo publish >> LEDGER}]
  test:
    needs: [compile]
    steps:
      - {name: first, command: echo test-1 >> LEDGER}
      - {name: second, command: [echo test-2 >> LEDGER, echo test-3 >> LEDGER]}
  compile:
    steps: [{command: "sleep 0.2; echo compile >> LEDGER"}]
  lint:
    steps: [{command: echo lint >> LEDGER}]
`))).ID)
	wantStatus(t, b, fsm.Passed)
	lines := ran.lines(t)
	at := func(line string) int { return slices.Index(lines, line) }
	for _, order := range [][2]string{
		{"compile", "test-1"}, {"test-1", "test-2"}, {"test-2", "test-3"}, {"test-3", "publish"},
		{"lint", "publish"},
	} {
		if at(order[0]) < 0 || at(order[0]) > at(order[1]) {
			t.Errorf("%s ran after %s, or did not run: %q", order[0], order[1], lines)
		}
	}
	if len(lines) != 6 {
		t.Errorf("steps wrote %q, want each line once", lines)
	}
	if steps := job(t, b, "test").Attempts[0].Steps; len(steps) != 2 || steps[0].Name != "first" || steps[1].Status != fsm.Passed {
		t.Errorf("steps of job test = %+v", steps)
	}
}

// largeFiles builds a matrix of 240 jobs, all skipped to save time, together with 250 KB of scripts. It then checks
// the error for a pipeline that is too large for the Raft log.
func largeFiles(t *testing.T, tc *testcluster.Cluster) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	var script strings.Builder
	for i := range 8000 {
		if i%2000 == 0 {
			script.WriteString("      - command: |\n")
		}
		fmt.Fprintf(&script, "          : this is line %d of a script\n", i)
	}
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, ran.file(smallJob+`
jobs:
  square:
    when: {branch: none}
    matrix:
      a: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]
      b: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14]
    steps:
`+strings.Repeat("      - {command: 'go test -race -count=1 ./...', env: {LEVEL: debug, TARGET: \"/a/b/c\"}}\n", 12)+`
  script:
    steps:
`+script.String()+`
      - command: echo done >> LEDGER
`))).ID)
	wantStatus(t, b, fsm.Passed)
	if ran.count(t, "done") != 1 || len(b.Jobs) != 1+240+1 {
		t.Errorf("the script ran %d times; the build has %d jobs", ran.count(t, "done"), len(b.Jobs))
	}
	rng, raw, noise := rand.NewChaCha8([32]byte{}), make([]byte, 60<<10), ""
	for range 5 {
		_, _ = rng.Read(raw)
		noise += "{command: " + hex.EncodeToString(raw) + "}, "
	}
	b = awaitEnd(t, c, trigger(t, c, r, commit(t, r, "jobs: {noise: {steps: ["+noise+"]}}\n")).ID)
	wantStatus(t, b, fsm.Errored)
	if !strings.Contains(b.Reason, "narwhal.yml:1:8: the compressed plan is") {
		t.Errorf("reason for an oversized pipeline = %q", b.Reason)
	}
}

func stepEnvironment(t *testing.T, tc *testcluster.Cluster) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	sha := commit(t, r, ran.file(smallJob+`
env: {A: top, B: top, C: top}
jobs:
  job:
    env: {B: job, C: job}
    steps:
      - env: {C: step}
        command: |
          echo "$A $B $C" >> LEDGER
          echo "$CI $NARWHAL_COMMIT $NARWHAL_BRANCH $NARWHAL_JOB_NAME $NARWHAL_ATTEMPT $NARWHAL_BUILD" >> LEDGER
          echo "$NARWHAL_NODE" >> LEDGER
          git rev-parse HEAD >> LEDGER
          echo "token: ${NARWHAL_TOKEN:-none}" >> LEDGER
`))
	b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantStatus(t, b, fsm.Passed)
	want := []string{
		"top job step",
		fmt.Sprintf("true %s main job 1 %d", sha, b.ID),
		job(t, b, "job").Attempts[0].NodeName,
		sha,
		"token: none",
	}
	if got := ran.lines(t); !slices.Equal(got, want) {
		t.Errorf("the step saw\n%q, want\n%q", got, want)
	}
}

func stepFails(t *testing.T, tc *testcluster.Cluster) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, ran.file(smallJob+`
jobs:
  breaks:
    steps:
      - {name: fine, command: echo fine >> LEDGER}
      - {name: bad, command: "echo bad >> LEDGER; exit 7; echo never >> LEDGER"}
      - {name: later, command: echo later >> LEDGER}
  after:
    needs: [breaks]
    steps: [{command: echo after >> LEDGER}]
`))).ID)
	wantStatus(t, b, fsm.Failed)
	j := job(t, b, "breaks")
	if b.Cause != fsm.CauseFailure || j.Status != fsm.Failed || len(j.Attempts) != 1 || j.Attempts[0].ExitCode != 7 ||
		!strings.Contains(b.Reason, "bad") {
		t.Errorf("want one attempt that failed with exit status 7 in step bad: %s", summarize(b))
	}
	if after := job(t, b, "after"); after.Status != fsm.Canceled || after.Cause != fsm.CauseNeeds || len(after.Attempts) != 0 {
		t.Errorf("job after is %s (%s), want it canceled because its dependency failed", after.Status, after.Cause)
	}
	if got := ran.lines(t); !slices.Equal(got, []string{"fine", "bad"}) {
		t.Errorf("steps wrote %q", got)
	}
}

func jobTimeout(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+`
jobs:
  job: {timeout: 1s, steps: [{command: sleep 600}]}
  step: {steps: [{name: slow, timeout: 1s, command: sleep 600}, {command: "true"}]}
`)).ID)
	wantStatus(t, b, fsm.Failed)
	for _, name := range []string{"job", "step"} {
		j := job(t, b, name)
		if j.Status != fsm.Failed || j.Cause != fsm.CauseTimeout || len(j.Attempts) != 1 {
			t.Fatalf("job %s: want one attempt that timed out: %s", name, summarize(b))
		}
		// The timer starts after the assignment, but can start before the leader records StartedAt.
		if took := j.EndedAt.Sub(j.Attempts[0].AssignedAt); took < time.Second || took > time.Minute {
			t.Errorf("job %s took %s for a timeout of 1 s", name, took)
		}
	}
}

func invalidFile(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, `name: broken
imagee: alpine
jobs:
  test:
    needs: [biuld]
    timeout: 20
    steps:
      - command: make
  build:
    resources: {cpu: lots}
    steps: []
`)).ID)
	wantStatus(t, b, fsm.Errored)
	if b.Cause != fsm.CauseConfig {
		t.Errorf("cause = %s, want %s", b.Cause, fsm.CauseConfig)
	}
	for _, want := range []string{
		`narwhal.yml:2:1: unknown key "imagee": did you mean "image"?`,
		`narwhal.yml:5:13: needs: unknown job "biuld": did you mean "build"?`,
		`narwhal.yml:6:14: timeout: "20"`,
		`narwhal.yml:10:22: resources.cpu: "lots"`,
		`narwhal.yml:11:12: steps`,
	} {
		if !strings.Contains(b.Reason, want) {
			t.Errorf("the reason does not contain %s", want)
		}
	}
	if lines := strings.Count(b.Reason, "\n") + 1; lines != 5 || t.Failed() {
		t.Errorf("want five errors, got:\n%s", b.Reason)
	}
}

func noFile(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	sha, err := r.Commit("nothing to build", map[string]string{"README": "Nothing.\n"})
	must(t, err)
	b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantStatus(t, b, fsm.Errored)
	if b.Cause != fsm.CauseConfig || !strings.Contains(b.Reason, "narwhal.yml") || !strings.Contains(b.Reason, sha) {
		t.Errorf("reason = (%s) %s, want it to name the file and the commit", b.Cause, b.Reason)
	}
}

// yamlBomb checks that files are rejected if their aliases expand to a million times their size, or if they are too
// large even without expansion. No node may crash.
func yamlBomb(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	before := pids(tc)
	var bomb strings.Builder
	bomb.WriteString("x-0: &x0 [" + strings.Repeat("lol, ", 9) + "lol]\n")
	for i := range 9 {
		fmt.Fprintf(&bomb, "x-%d: &x%d [%s*x%d]\n", i+1, i+1, strings.Repeat(fmt.Sprintf("*x%d, ", i), 9), i)
	}
	bomb.WriteString("steps: [{command: \"true\"}]\n")
	fill := func(size int) string { // pads the file to size with comments
		return bomb.String() + strings.Repeat("# "+strings.Repeat("x", 61)+"\n", (size-bomb.Len())/64)
	}
	for _, tt := range []struct{ name, file, reason string }{
		{"small", bomb.String(), "values after expanding aliases"},
		{"nearly 1 MiB", fill(1 << 20), "values after expanding aliases"},
		{"2 MiB", fill(2 << 20), "1 MiB"},
		{"deep", "x-a: " + strings.Repeat("[", 1<<20-10), "narwhal.yml:1:"},
	} {
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, tt.file)).ID)
		wantStatus(t, b, fsm.Errored)
		if b.Cause != fsm.CauseConfig || !strings.Contains(b.Reason, tt.reason) {
			t.Errorf("%s: rejected (%s) with %.200s, want the reason %q", tt.name, b.Cause, b.Reason, tt.reason)
		}
		if len(b.Reason) > 4<<10 {
			t.Errorf("%s: the reason has %d bytes", tt.name, len(b.Reason))
		}
	}
	if after := pids(tc); !slices.Equal(before, after) {
		t.Errorf("node PIDs changed from %v to %v", before, after)
	}
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: \"true\"}]\n")).ID)
	wantStatus(t, b, fsm.Passed)
}

func pids(tc *testcluster.Cluster) []int {
	var out []int
	for _, n := range tc.Nodes {
		out = append(out, n.PID())
	}
	return out
}

func cloneSkip(t *testing.T, tc *testcluster.Cluster) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, ran.file(smallJob+`
clone: {skip: true}
steps: [{command: "echo files: $(ls -A) >> LEDGER"}]
`))).ID)
	wantStatus(t, b, fsm.Passed)
	if got := ran.lines(t); !slices.Equal(got, []string{"files:"}) {
		t.Errorf("the workspace contains %q, want it empty", got)
	}
}

// cancelRunning cancels two running jobs. One exits on SIGTERM; the other ignores it and must be killed.
func cancelRunning(t *testing.T, tc *testcluster.Cluster) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	created := trigger(t, c, r, commit(t, r, ran.file(smallJob+`
jobs:
  polite:
    steps:
      - command: |
          trap 'echo polite-term >> LEDGER; exit 0' TERM
          echo polite $$ >> LEDGER
          while :; do sleep 0.05; done
      - command: echo later >> LEDGER
  deaf:
    steps:
      - command: |
          trap 'echo deaf-term >> LEDGER' TERM
          echo deaf $$ >> LEDGER
          while :; do sleep 0.05 || true; done
  waits:
    needs: [deaf]
    steps: [{command: echo waits >> LEDGER}]
`)))
	await(t, "both steps to run", func(context.Context) (bool, error) {
		return len(ran.lines(t)) == 2, fmt.Errorf("steps wrote %q", ran.lines(t))
	})
	_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Canceled)
	for _, name := range []string{"polite", "deaf", "waits"} {
		if j := job(t, b, name); j.Status != fsm.Canceled || j.Cause != fsm.CauseCanceled {
			t.Errorf("job %s is %s (%s): %s", name, j.Status, j.Cause, summarize(b))
		}
	}
	if ran.count(t, "polite-term") != 1 || ran.count(t, "deaf-term") != 1 || ran.count(t, "later") != 0 || ran.count(t, "waits") != 0 {
		t.Errorf("steps wrote %q, want one TERM for each job and no later step", ran.lines(t))
	}
	for _, line := range ran.lines(t) {
		name, number, ok := strings.Cut(line, " ")
		if pid, err := strconv.Atoi(number); ok && (err != nil || !processExited(t, pid)) {
			t.Errorf("step %s (process %s) is still running after its job ended", name, number)
		}
	}
	if _, err := c.CancelBuild(deadline(t, waitTimeout), created.ID); err != nil {
		t.Errorf("repeating the cancel request, as after a lost connection: %v", err)
	}
}

func cancelQueued(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, smallJob+"labels: {planet: mars}\nsteps: [{command: \"true\"}]\n"))
	awaitBuild(t, c, created.ID, "its job is queued", func(b api.Build) bool { return len(b.Jobs) == 2 })
	_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Canceled)
	if b.CanceledBy == "" {
		t.Error("the build does not record who canceled it")
	}
}

// idempotencyKey sends the same request concurrently to all nodes, and expects one build.
func idempotencyKey(t *testing.T, tc *testcluster.Cluster) {
	r, ran := repository(t), newLedger(t)
	sha := commit(t, r, ran.file(smallJob+"steps: [{command: echo run >> LEDGER}]\n"))
	key, ids := client.NewKey(), make([]fsm.BuildID, 12)
	senders, ctx := errgroup.WithContext(deadline(t, waitTimeout))
	clients := make([]*client.Client, len(ids)) // each client sees its own write
	for i := range ids {
		c := nodeClient(t, tc.Nodes[i%len(tc.Nodes)])
		clients[i] = c
		senders.Go(func() error {
			b, err := createBuild(ctx, c, r, sha, key)
			ids[i] = b.ID
			return err
		})
	}
	must(t, senders.Wait())
	if distinct := slices.Compact(slices.Sorted(slices.Values(ids))); len(distinct) != 1 {
		t.Errorf("one key created the builds %v", distinct)
	}
	wantStatus(t, awaitEnd(t, clients[0], ids[0]), fsm.Passed)
	if n := ran.count(t, "run"); n != 1 {
		t.Errorf("the step ran %d times", n)
	}
	other := trigger(t, clients[0], r, sha)
	if other.ID == ids[0] {
		t.Error("a different key did not create a new build")
	}
	wantStatus(t, awaitEnd(t, clients[0], other.ID), fsm.Passed)
}
