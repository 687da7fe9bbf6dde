package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/supervise"
)

// fastFlags are for clusters in which a test kills nodes. A dead node is declared lost soon, but a node that is only
// waiting for a CPU is not. Each node has room for four jobs of half a CPU.
var fastFlags = []string{"--suspect-after", "2s", "--lost-after", "15s", "--cpu", "2", "--memory", "2Gi", "--stop-grace", "1s"}

// TestCrashUnderLoad crashes the leader, and then all nodes, while builds are queued and running and more arrive.
func TestCrashUnderLoad(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	for _, tt := range []struct {
		name  string
		crash func(t *testing.T) []*testcluster.Node
	}{
		{"leader", func(t *testing.T) []*testcluster.Node { return []*testcluster.Node{awaitBusyLeader(t, tc)} }},
		{"all", func(t *testing.T) []*testcluster.Node { awaitBusyLeader(t, tc); return tc.Nodes }},
	} {
		t.Run(tt.name, func(t *testing.T) { crashUnderLoad(t, tc, tt.crash) })
	}
}

func crashUnderLoad(t *testing.T, tc *testcluster.Cluster, crash func(*testing.T) []*testcluster.Node) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	gate := filepath.Join(t.TempDir(), "died") // the jobs run until this file exists
	sha := commit(t, r, strings.ReplaceAll(ran.file(`
resources: {cpu: 500m, memory: 16Mi}
steps: [{command: "while [ ! -e DIED ]; do sleep 0.05; done; echo $NARWHAL_BUILD $NARWHAL_ATTEMPT >> LEDGER"}]
`), "DIED", gate))
	before := allBuilds(t, c)
	ids := make([]fsm.BuildID, 36)
	first, rest := ids[:24], ids[24:]
	must(t, createAll(deadline(t, waitTimeout), c, r, sha, first))

	dead := crash(t)
	for _, n := range dead {
		must(t, n.Crash())
	}
	must(t, os.WriteFile(gate, nil, 0o600))
	if len(dead) == len(tc.Nodes) {
		for _, n := range dead {
			must(t, n.Launch())
		}
		for _, n := range dead {
			must(t, n.WaitReady(deadline(t, waitTimeout)))
		}
	}
	// Builds that are requested during the election must be accepted too.
	must(t, createAll(deadline(t, waitTimeout), c, r, sha, rest))
	for _, id := range ids {
		b := awaitEnd(t, c, id)
		wantStatus(t, b, fsm.Passed)
		checkAttempts(t, b, dead, ran)
	}
	for _, n := range dead {
		if !n.Running() {
			must(t, n.Start(deadline(t, waitTimeout)))
		}
	}
	settle(t, tc)
	want := slices.Concat(before, slices.Sorted(slices.Values(ids)))
	wantBuilds(t, tc, want)
}

// wantBuilds waits until every node lists exactly these builds. A follower may lag briefly.
func wantBuilds(t *testing.T, tc *testcluster.Cluster, want []fsm.BuildID) {
	t.Helper()
	for _, n := range tc.Nodes {
		c := nodeClient(t, n)
		await(t, "the builds at "+n.Name, func(context.Context) (bool, error) {
			got := allBuilds(t, c)
			return slices.Equal(got, want), fmt.Errorf("builds = %v, want %v", got, want)
		})
	}
}

// createAll creates one build for each element of ids, four at a time, and stores its ID there. The client retries
// each request until it gets a response.
func createAll(ctx context.Context, c *client.Client, r *testcluster.Repository, sha string, ids []fsm.BuildID) error {
	senders, ctx := errgroup.WithContext(ctx)
	senders.SetLimit(4)
	for i := range ids {
		senders.Go(func() error {
			b, err := createBuild(ctx, c, r, sha, client.NewKey())
			ids[i] = b.ID
			return err
		})
	}
	return senders.Wait()
}

// awaitBusyLeader waits until the leader runs jobs and more are queued, and returns it.
func awaitBusyLeader(t *testing.T, tc *testcluster.Cluster) *testcluster.Node {
	t.Helper()
	leaderNode, c := leader(t, tc), anyNode(t, tc)
	await(t, "jobs on the leader and in the queue", func(ctx context.Context) (bool, error) {
		s, err := c.Status(ctx)
		if err != nil {
			return false, err
		}
		nodes, err := c.Nodes(ctx)
		if err != nil {
			return false, err
		}
		at := slices.IndexFunc(nodes, func(n api.Node) bool { return n.ID == leaderNode.ID })
		return at >= 0 && nodes[at].Jobs >= 2 && s.Jobs.Queued >= 4, fmt.Errorf("%+v, %d queued", nodes, s.Jobs.Queued)
	})
	return leaderNode
}

// allBuilds returns the IDs of all builds, oldest first.
func allBuilds(t *testing.T, c *client.Client) []fsm.BuildID {
	t.Helper()
	page, err := c.Builds(deadline(t, waitTimeout), client.Filter{Limit: 200})
	must(t, err)
	var ids []fsm.BuildID
	for _, b := range page.Builds {
		ids = append(ids, b.ID)
	}
	slices.Reverse(ids)
	return ids
}

// buildsAtLeader is allBuilds read from the leader, because another node may lag.
func buildsAtLeader(t *testing.T, tc *testcluster.Cluster) []fsm.BuildID {
	t.Helper()
	return allBuilds(t, nodeClient(t, leader(t, tc)))
}

// checkAttempts checks the attempts of a build that passed. Each job has one result, only attempts on dead nodes
// were retried, and no attempt ran its step twice.
func checkAttempts(t *testing.T, b api.Build, dead []*testcluster.Node, ran ledger) {
	t.Helper()
	died := func(id fsm.NodeID) bool {
		return slices.ContainsFunc(dead, func(n *testcluster.Node) bool { return n.ID == id })
	}
	for _, j := range b.Jobs {
		for i, a := range j.Attempts {
			last := i == len(j.Attempts)-1
			switch {
			case last && a.Status == fsm.Passed:
			case !last && died(a.Node) && (a.Cause == fsm.CauseNodeLost || a.Status == fsm.Canceled): // canceled: it never started
			default:
				t.Errorf("attempt %d of %s: %s", a.N, j.ID, summarize(b))
			}
			runs := ran.count(t, fmt.Sprintf("%d %d", b.ID, a.N))
			if j.Kind == fsm.KindRun && (runs > 1 || last && runs != 1) {
				t.Errorf("the step of attempt %d of %s ran %d times: %s", a.N, j.ID, runs, summarize(b))
			}
		}
	}
}

// TestNodeFailure stops a node that runs a job, in each of the ways in which a host or a process can end.
func TestNodeFailure(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	t.Run("host crashes", func(t *testing.T) { hostCrashes(t, tc) })
	t.Run("process killed and restarted", func(t *testing.T) { processRestarts(t, tc, (*testcluster.Node).Kill) })
	t.Run("process stopped and restarted", func(t *testing.T) { processRestarts(t, tc, (*testcluster.Node).Stop) })
	t.Run("two nodes crash in turn", func(t *testing.T) { twoNodesCrash(t, tc) })
}

// twoNodesCrash crashes the node of two successive attempts. The job must be quarantined instead of retried a third
// time.
func twoNodesCrash(t *testing.T, tc *testcluster.Cluster) {
	g := startGatedBuild(t, tc, follower(t, tc))
	for attempt := 1; attempt <= 2; attempt++ {
		g.awaitAttempt(t, attempt)
		b, err := g.client.BuildConsistent(deadline(t, waitTimeout), g.build)
		must(t, err)
		attempts := job(t, b, "build").Attempts
		at := slices.IndexFunc(tc.Nodes, func(n *testcluster.Node) bool { return n.ID == attempts[attempt-1].Node })
		must(t, tc.Nodes[at].Crash())
		await(t, "the job to be lost", func(ctx context.Context) (bool, error) {
			b, err := g.client.Build(ctx, g.build)
			if err != nil {
				return false, err
			}
			attempts := job(t, b, "build").Attempts
			return attempts[attempt-1].Cause == fsm.CauseNodeLost, fmt.Errorf("%s", summarize(b))
		})
		must(t, tc.Nodes[at].Start(deadline(t, waitTimeout)))
		settle(t, tc)
	}
	g.release(t)
	b := awaitEnd(t, g.client, g.build)
	wantStatus(t, b, fsm.Errored)
	j := job(t, b, "build")
	if j.Cause != fsm.CauseNodeLost || len(j.Attempts) != 2 || !strings.Contains(j.Reason, "quarantined after 2 node losses") {
		t.Errorf("want the job quarantined after two attempts: %s: %s", summarize(b), j.Reason)
	}
	if n := g.ran.count(t, "3 ends"); n != 0 {
		t.Error("a third attempt ran")
	}
}

// gatedBuild is a build whose step waits until the test creates the gate file.
type gatedBuild struct {
	client *client.Client // uses all nodes
	build  fsm.BuildID
	ran    ledger // "ATTEMPT begins PID", then "ATTEMPT ends"
	gate   string
}

// startGatedBuild starts a gatedBuild on n, and returns once its step is running.
func startGatedBuild(t *testing.T, tc *testcluster.Cluster, n *testcluster.Node) gatedBuild {
	t.Helper()
	c, r := anyNode(t, tc), repository(t)
	g := gatedBuild{client: c, ran: newLedger(t), gate: filepath.Join(t.TempDir(), "sign")}
	sha := commit(t, r, strings.ReplaceAll(g.ran.file(smallJob+`
steps:
  - command: |
      echo "$NARWHAL_ATTEMPT begins $$" | tee -a LEDGER
      while [ ! -e SIGN ]; do sleep 0.05; done
      echo "$NARWHAL_ATTEMPT ends" | tee -a LEDGER
`), "SIGN", g.gate))
	withOnlyNode(t, tc, n, func() {
		g.build = trigger(t, c, r, sha).ID
		g.awaitAttempt(t, 1)
	})
	return g
}

// awaitAttempt waits until the step of the given attempt is running, and returns its PID.
func (g gatedBuild) awaitAttempt(t *testing.T, attempt int) (pid int) {
	t.Helper()
	begins := strconv.Itoa(attempt) + " begins "
	await(t, fmt.Sprintf("attempt %d to start", attempt), func(context.Context) (bool, error) {
		for _, line := range g.ran.lines(t) {
			if number, ok := strings.CutPrefix(line, begins); ok {
				var err error
				pid, err = strconv.Atoi(number)
				return err == nil, err
			}
		}
		return false, fmt.Errorf("steps wrote %q", g.ran.lines(t))
	})
	return pid
}

// release lets the step finish.
func (g gatedBuild) release(t *testing.T) {
	t.Helper()
	must(t, os.WriteFile(g.gate, nil, 0o600))
}

// wantSecondAttempt checks that the first attempt was lost on the given node and that the second passed.
func (g gatedBuild) wantSecondAttempt(t *testing.T, first *testcluster.Node) api.Build {
	t.Helper()
	b := awaitEnd(t, g.client, g.build)
	wantStatus(t, b, fsm.Passed)
	attempts := job(t, b, "build").Attempts
	if len(attempts) != 2 || attempts[0].Node != first.ID || attempts[0].Cause != fsm.CauseNodeLost || attempts[1].Status != fsm.Passed {
		t.Errorf("want two attempts, the first one lost on %s: %s", first.ID, summarize(b))
	}
	if g.ran.count(t, "1 ends") != 0 || g.ran.count(t, "2 ends") != 1 {
		t.Errorf("steps wrote %q, want only attempt 2 to finish", g.ran.lines(t))
	}
	return b
}

// processExited reports whether a process has exited, even if it has not been reaped yet.
func processExited(t *testing.T, pid int) bool {
	t.Helper()
	all, err := supervise.Processes()
	must(t, err)
	return !slices.ContainsFunc(all, func(p supervise.Proc) bool { return p.Pid == pid })
}

func hostCrashes(t *testing.T, tc *testcluster.Cluster) {
	victim := follower(t, tc)
	g := startGatedBuild(t, tc, victim)
	awaitLogReplica(t, tc, fsm.JobID{Build: g.build, Seq: 1}, "1 begins")
	must(t, victim.Crash())
	g.awaitAttempt(t, 2)
	g.release(t)
	b := g.wantSecondAttempt(t, victim)
	j := job(t, b, "build")
	if j.Attempts[1].Node == victim.ID {
		t.Errorf("the second attempt ran on the crashed node: %s", summarize(b))
	}
	if text := logText(t, g.client, j.ID); !strings.Contains(text, "2 ends") {
		t.Errorf("log of the second attempt:\n%s", text)
	}
	firstLog := func() string {
		var text strings.Builder
		must(t, g.client.ReadLog(deadline(t, waitTimeout), j.ID, 1, &text))
		if !strings.Contains(text.String(), "1 begins") {
			t.Errorf("log of the first attempt:\n%s", text.String())
		}
		return text.String()
	}
	copied, _, announced := strings.Cut(firstLog(), "the end of the log of job")
	if !announced {
		t.Errorf("the replica of the first attempt's log does not say that its end may be missing:\n%s", copied)
	}
	must(t, victim.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	if full := firstLog(); !strings.HasPrefix(full, copied) {
		t.Errorf("after its node returned, the log of the first attempt is\n%swant it to start with\n%s", full, copied)
	}
	g.wantSecondAttempt(t, victim) // the node's return changes nothing
}

// processRestarts stops only the narwhal process and restarts it at once. The first attempt's processes must be gone
// before the second attempt runs.
func processRestarts(t *testing.T, tc *testcluster.Cluster, stop func(*testcluster.Node) error) {
	n := follower(t, tc)
	g := startGatedBuild(t, tc, n)
	step := g.awaitAttempt(t, 1)
	must(t, stop(n))
	must(t, n.Start(deadline(t, waitTimeout)))
	g.awaitAttempt(t, 2)
	if !processExited(t, step) {
		t.Errorf("process %d of attempt 1 is still running during attempt 2", step)
	}
	g.release(t)
	g.wantSecondAttempt(t, n)
	settle(t, tc)
}
