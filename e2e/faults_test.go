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

// quick are the flags of clusters whose nodes are lost: the same everywhere, so
// that a node counts as lost soon, though not where it only waits for its turn, and four jobs of half a CPU fit on each.
var fastFlags = []string{"--suspect-after", "2s", "--lost-after", "15s", "--cpu", "2", "--memory", "2Gi", "--stop-grace", "1s"}

// TestNodesDieUnderLoad crashes the leader, and then all nodes, with builds queued
// and running and more coming in.
func TestCrashUnderLoad(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{Args: fastFlags})
	for _, tt := range []struct {
		name  string
		crash func(t *testing.T) []*testcluster.Node
	}{
		{"the leader", func(t *testing.T) []*testcluster.Node { return []*testcluster.Node{awaitBusyLeader(t, l)} }},
		{"all", func(t *testing.T) []*testcluster.Node { awaitBusyLeader(t, l); return l.Nodes }},
	} {
		t.Run(tt.name, func(t *testing.T) { crashUnderLoad(t, l, tt.crash) })
	}
}

func crashUnderLoad(t *testing.T, l *testcluster.Lab, crash func(*testing.T) []*testcluster.Node) {
	c, r, ran := anyNode(t, l), repository(t), newLedger(t)
	gate := filepath.Join(t.TempDir(), "died") // until then the jobs run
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
	if len(dead) == len(l.Nodes) {
		for _, n := range dead {
			must(t, n.Launch())
		}
		for _, n := range dead {
			must(t, n.Up(deadline(t, waitTimeout)))
		}
	}
	// While the others elect: what is asked for now is taken all the same.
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
	settle(t, l)
	want := slices.Concat(before, slices.Sorted(slices.Values(ids)))
	wantBuilds(t, l, want)
}

// wantBuilds waits until every node knows the same builds: one that follows the log
// is a moment behind.
func wantBuilds(t *testing.T, l *testcluster.Lab, want []fsm.BuildID) {
	t.Helper()
	for _, n := range l.Nodes {
		c := nodeClient(t, n)
		await(t, "the builds at "+n.Name, func(context.Context) (bool, error) {
			got := allBuilds(t, c)
			return slices.Equal(got, want), fmt.Errorf("it knows %v, want %v", got, want)
		})
	}
}

// createAll starts a build for each of ids, four at a time. Each is sent until it
// is answered.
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

// busyLeader waits until the leader has jobs and others are queued.
func awaitBusyLeader(t *testing.T, l *testcluster.Lab) *testcluster.Node {
	t.Helper()
	leaderNode, c := leader(t, l), anyNode(t, l)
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

// allBuilds are the IDs of all builds, the oldest first.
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

// buildsNow is allBuilds at the leader: another node may not have heard of the last yet.
func buildsAtLeader(t *testing.T, l *testcluster.Lab) []fsm.BuildID {
	t.Helper()
	return allBuilds(t, nodeClient(t, leader(t, l)))
}

// checkAttempts holds a build that passed to: one result a job, nothing tried
// again but what was on a node that died, and no step run twice on a node.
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
			case !last && died(a.Node) && (a.Cause == fsm.CauseNodeLost || a.Status == fsm.Canceled): // canceled: it never began
			default:
				t.Errorf("attempt %d of %s: %s", a.N, j.ID, summarize(b))
			}
			runs := ran.count(t, fmt.Sprintf("%d %d", b.ID, a.N))
			if j.Kind == fsm.KindRun && (runs > 1 || last && runs != 1) {
				t.Errorf("the step of attempt %d of %s has run %d times: %s", a.N, j.ID, runs, summarize(b))
			}
		}
	}
}

// TestNodeDies takes a node away that runs a job: in the ways that machines and
// processes end.
func TestNodeFailure(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{Args: fastFlags})
	t.Run("the machine, for good", func(t *testing.T) { hostCrashes(t, l) })
	t.Run("the process, killed and restarted", func(t *testing.T) { processRestarts(t, l, (*testcluster.Node).Kill) })
	t.Run("the process, stopped and restarted", func(t *testing.T) { processRestarts(t, l, (*testcluster.Node).Stop) })
	t.Run("two, one after the other", func(t *testing.T) { twoNodesCrash(t, l) })
}

// twoDie has a job lose two nodes: it is quarantined, and not tried on a third.
func twoNodesCrash(t *testing.T, l *testcluster.Lab) {
	h := startGatedBuild(t, l, follower(t, l))
	for attempt := 1; attempt <= 2; attempt++ {
		h.awaitAttempt(t, attempt)
		b, err := h.client.BuildNow(deadline(t, waitTimeout), h.build)
		must(t, err)
		a := job(t, b, "build").Attempts
		at := slices.IndexFunc(l.Nodes, func(n *testcluster.Node) bool { return n.ID == a[attempt-1].Node })
		must(t, l.Nodes[at].Crash())
		await(t, "the job to be lost", func(ctx context.Context) (bool, error) {
			b, err := h.client.Build(ctx, h.build)
			if err != nil {
				return false, err
			}
			a := job(t, b, "build").Attempts
			return a[attempt-1].Cause == fsm.CauseNodeLost, fmt.Errorf("%s", summarize(b))
		})
		must(t, l.Nodes[at].Start(deadline(t, waitTimeout)))
		settle(t, l)
	}
	h.release(t)
	b := awaitEnd(t, h.client, h.build)
	wantStatus(t, b, fsm.Errored)
	j := job(t, b, "build")
	if j.Cause != fsm.CauseNodeLost || len(j.Attempts) != 2 || !strings.Contains(j.Reason, "quarantined: it has lost 2 nodes") {
		t.Errorf("it ended as %s: %s", summarize(b), j.Reason)
	}
	if n := h.ran.count(t, "3 ends"); n != 0 {
		t.Error("it ran on a third node")
	}
}

// held is a build whose step waits for a sign.
type gatedBuild struct {
	client *client.Client // of all nodes
	build  fsm.BuildID
	ran    ledger // "ATTEMPT begins PID", then "ATTEMPT ends"
	gate   string
}

// hold starts such a build on a node, and returns when its step runs.
func startGatedBuild(t *testing.T, l *testcluster.Lab, n *testcluster.Node) gatedBuild {
	t.Helper()
	c, r := anyNode(t, l), repository(t)
	h := gatedBuild{client: c, ran: newLedger(t), gate: filepath.Join(t.TempDir(), "sign")}
	sha := commit(t, r, strings.ReplaceAll(h.ran.file(smallJob+`
steps:
  - command: |
      echo "$NARWHAL_ATTEMPT begins $$" | tee -a LEDGER
      while [ ! -e SIGN ]; do sleep 0.05; done
      echo "$NARWHAL_ATTEMPT ends" | tee -a LEDGER
`), "SIGN", h.gate))
	withOnlyNode(t, l, n, func() {
		h.build = trigger(t, c, r, sha).ID
		h.awaitAttempt(t, 1)
	})
	return h
}

// begun waits until the step of an attempt runs, and returns its process's ID.
func (h gatedBuild) awaitAttempt(t *testing.T, attempt int) (pid int) {
	t.Helper()
	begins := strconv.Itoa(attempt) + " begins "
	await(t, fmt.Sprintf("attempt %d to begin", attempt), func(context.Context) (bool, error) {
		for _, line := range h.ran.lines(t) {
			if number, ok := strings.CutPrefix(line, begins); ok {
				var err error
				pid, err = strconv.Atoi(number)
				return err == nil, err
			}
		}
		return false, fmt.Errorf("its steps have written %q", h.ran.lines(t))
	})
	return pid
}

// release lets the step end.
func (h gatedBuild) release(t *testing.T) {
	t.Helper()
	must(t, os.WriteFile(h.gate, nil, 0o600))
}

// wantSecondAttempt has the build pass with its second attempt, the first one lost.
func (h gatedBuild) wantSecondAttempt(t *testing.T, first *testcluster.Node) api.Build {
	t.Helper()
	b := awaitEnd(t, h.client, h.build)
	wantStatus(t, b, fsm.Passed)
	a := job(t, b, "build").Attempts
	if len(a) != 2 || a[0].Node != first.ID || a[0].Cause != fsm.CauseNodeLost || a[1].Status != fsm.Passed {
		t.Errorf("want two attempts, the first one lost on %s: %s", first.ID, summarize(b))
	}
	if h.ran.count(t, "1 ends") != 0 || h.ran.count(t, "2 ends") != 1 {
		t.Errorf("the steps have written %q, want attempt 2 alone to have ended", h.ran.lines(t))
	}
	return b
}

// gone reports whether a process has ended, whoever is to reap it.
func processExited(t *testing.T, pid int) bool {
	t.Helper()
	all, err := supervise.Processes()
	must(t, err)
	return !slices.ContainsFunc(all, func(p supervise.Proc) bool { return p.Pid == pid })
}

func hostCrashes(t *testing.T, l *testcluster.Lab) {
	victim := follower(t, l)
	h := startGatedBuild(t, l, victim)
	awaitLogReplica(t, l, fsm.JobID{Build: h.build, Seq: 1}, "1 begins")
	must(t, victim.Crash())
	h.awaitAttempt(t, 2)
	h.release(t)
	b := h.wantSecondAttempt(t, victim)
	j := job(t, b, "build")
	if j.Attempts[1].Node == victim.ID {
		t.Errorf("the second attempt ran on the node that died: %s", summarize(b))
	}
	if text := logText(t, h.client, j.ID); !strings.Contains(text, "2 ends") {
		t.Errorf("the log of the second attempt is\n%s", text)
	}
	firstLog := func() string {
		var text strings.Builder
		must(t, h.client.ReadLog(deadline(t, waitTimeout), j.ID, 1, &text))
		if !strings.Contains(text.String(), "1 begins") {
			t.Errorf("the log of the first attempt is\n%s", text.String())
		}
		return text.String()
	}
	copied := firstLog()
	must(t, victim.Start(deadline(t, waitTimeout)))
	settle(t, l)
	if full := firstLog(); !strings.HasPrefix(full, copied) {
		t.Errorf("with its node back the log of the first attempt is\n%sand was\n%s", full, copied)
	}
	h.wantSecondAttempt(t, victim) // its return changes nothing
}

// processRestarts ends the narwhal process alone, and starts it again at once.
// What it ran must not run on beside the second attempt.
func processRestarts(t *testing.T, l *testcluster.Lab, stop func(*testcluster.Node) error) {
	n := follower(t, l)
	h := startGatedBuild(t, l, n)
	step := h.awaitAttempt(t, 1)
	must(t, stop(n))
	must(t, n.Start(deadline(t, waitTimeout)))
	h.awaitAttempt(t, 2)
	if !processExited(t, step) {
		t.Errorf("process %d of attempt 1 runs beside attempt 2", step)
	}
	h.release(t)
	h.wantSecondAttempt(t, n)
	settle(t, l)
}
