package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// awaitLogged waits until the nodes' logs together contain text at least the given number of times.
func awaitLogged(t *testing.T, tc *testcluster.Cluster, text string, times int) {
	t.Helper()
	await(t, "a node to log "+text, func(context.Context) (bool, error) {
		n := 0
		for _, node := range tc.Nodes {
			n += strings.Count(node.Log(), text)
		}
		return n >= times, fmt.Errorf("logged %d times", n)
	})
}

// These strings identify log records of catch-up by their attributes.
const (
	refsRecorded   = " heads="             // the first listing of a remote's refs
	remotesChecked = "part=heads remotes=" // the end of a check of all remotes
)

// TestCatchUpAfterOutage kills all nodes, pushes, and restarts them. Each missed push must be built exactly once, even if
// its webhook arrives late or a new leader checks the remote again.
func TestCatchUpAfterOutage(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	tc := webhookCluster(t, f)
	ran := newLedger(t)
	file := ran.file(smallJob + "schedule: [{cron: 0 3 1 1 *, branch: gone}]\n" +
		"steps: [{command: echo $NARWHAL_REPO $NARWHAL_REF $NARWHAL_COMMIT >> LEDGER}]\n")
	r, idle := f.repository(t, "acme/api"), f.repository(t, "acme/still")
	git := func(args ...string) string {
		t.Helper()
		out, err := r.Git(args...)
		must(t, err)
		return out
	}
	buildByWebhook := func(r *testcluster.Repository, branch, sha, id string) webhookResponse {
		t.Helper()
		body := pushPayload(t, r.Name, f.url+"/"+r.Name+".git", branch, sha)
		resp, err := sendWebhook(deadline(t, waitTimeout), otherNode(tc, nil), "/hooks/github", body, signedHeaders(id, webhookSecret, body))
		if err != nil || resp.code != http.StatusAccepted {
			t.Fatalf("webhook response = %+v, %v; want 202", resp, err)
		}
		wantStatus(t, awaitEnd(t, anyNode(t, tc), resp.Build), fsm.Passed)
		return resp
	}
	first := commit(t, r, file)
	git("branch", "untouched")
	git("branch", "gone")
	buildByWebhook(r, "main", first, "d1")
	buildByWebhook(r, "gone", first, "d2")
	buildByWebhook(idle, "main", commit(t, idle, file), "d3")
	awaitLogged(t, tc, refsRecorded, 2)
	if got := scheduledBranches(t, leader(t, tc), r.Name); got != "gone" {
		t.Fatalf("branches with schedules = %q, want gone", got)
	}

	for _, n := range tc.Nodes {
		must(t, n.Kill())
	}
	commit(t, r, file+"# one\n")
	last := commit(t, r, file+"# two\n")
	git("checkout", "--quiet", "-b", "feature")
	feature := commit(t, r, file+"# three\n")
	git("tag", "-a", "-m", "a tag", "v1", last)
	git("branch", "-D", "gone")
	before := 3
	for _, n := range tc.Nodes {
		must(t, n.Launch())
	}
	for _, n := range tc.Nodes {
		must(t, n.WaitReady(deadline(t, waitTimeout)))
	}
	settle(t, tc)

	c := anyNode(t, tc)
	await(t, "the missed pushes to be built", func(ctx context.Context) (bool, error) {
		builds := allBuilds(t, c)
		return len(builds) >= before+3, fmt.Errorf("builds = %v, want %d", builds, before+3)
	})
	want := map[string]string{"refs/heads/main": last, "refs/heads/feature": feature, "refs/tags/v1": last}
	got := make(map[string]string)
	for _, id := range allBuilds(t, c)[before:] {
		b := awaitEnd(t, c, id)
		wantStatus(t, b, fsm.Passed)
		got[b.Ref] = b.SHA
		wantMissedPush(t, b, r)
	}
	if !maps.Equal(got, want) {
		t.Errorf("built refs = %v, want %v", got, want)
	}
	await(t, "the deleted branch's schedules to be removed", func(context.Context) (bool, error) {
		remaining := scheduledBranches(t, leader(t, tc), r.Name)
		return remaining == "", errors.New(remaining)
	})

	// Neither a redelivered webhook nor a new leader may build a missed push again.
	if resp := buildByWebhook(r, "main", last, "d4"); !resp.Known {
		t.Errorf("late webhook response = %+v, want a known build", resp)
	}
	checks := 0
	for _, n := range tc.Nodes {
		checks += strings.Count(n.Log(), remotesChecked)
	}
	must(t, leader(t, tc).Kill())
	awaitLogged(t, tc, remotesChecked, checks+1)
	if builds := buildsAtLeader(t, tc); len(builds) != before+3 {
		t.Errorf("builds = %v, want %d", builds, before+3)
	}
	lines := ran.lines(t)
	slices.Sort(lines)
	if once := slices.Compact(slices.Clone(lines)); len(once) != len(lines) || len(lines) != before+3 {
		t.Errorf("steps wrote %q, want %d distinct lines", lines, before+3)
	}
}

// TestCatchUpAfterNodeReturns kills the one follower that receives the forge's webhooks, and pushes while it is down. When
// the follower returns, the leader must build that push, although leadership has not changed.
func TestCatchUpAfterNodeReturns(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	tc := webhookCluster(t, f)
	r := f.repository(t, "acme/api")
	file := smallJob + "steps: [{command: 'true'}]\n"
	original := leader(t, tc)
	receiver, c := otherNode(tc, original), nodeClient(t, original)
	body := pushPayload(t, r.Name, f.url+"/"+r.Name+".git", "main", commit(t, r, file))
	resp, err := sendWebhook(deadline(t, waitTimeout), receiver, "/hooks/github", body, signedHeaders("d1", webhookSecret, body))
	must(t, err)
	wantStatus(t, awaitEnd(t, c, resp.Build), fsm.Passed)
	awaitLogged(t, tc, refsRecorded, 1)

	must(t, receiver.Kill())
	missed := commit(t, r, file+"# missed\n")
	must(t, receiver.Start(deadline(t, waitTimeout)))
	await(t, "the missed push to be built", func(context.Context) (bool, error) {
		ids := allBuilds(t, c)
		return len(ids) == 2, fmt.Errorf("builds = %v, want 2", ids)
	})
	if b := awaitEnd(t, c, allBuilds(t, c)[1]); b.SHA != missed || b.Status != fsm.Passed {
		t.Errorf("second build = %+v, want commit %s to pass", b, missed)
	}
	if leader(t, tc) != original {
		t.Error("leadership changed, which triggers catch-up by itself")
	}
}

// TestCatchUpWithWitnessAsLeader kills all nodes, pushes, and restarts two of the three as witnesses. A witness has no
// git, so as the leader it must ask another node to list the remote's refs.
func TestCatchUpWithWitnessAsLeader(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	tc := webhookCluster(t, f)
	r := f.repository(t, "acme/api")
	file := smallJob + "steps: [{command: 'true'}]\n"
	worker, witnesses := tc.Nodes[0], tc.Nodes[1:]
	body := pushPayload(t, r.Name, f.url+"/"+r.Name+".git", "main", commit(t, r, file))
	resp, err := sendWebhook(deadline(t, waitTimeout), worker, "/hooks/github", body, signedHeaders("d1", webhookSecret, body))
	must(t, err)
	wantStatus(t, awaitEnd(t, anyNode(t, tc), resp.Build), fsm.Passed)

	for _, n := range tc.Nodes {
		must(t, n.Kill())
	}
	for _, n := range witnesses {
		n.Args = []string{"--voter-only"}
	}
	missed := commit(t, r, file+"# missed\n")
	for _, n := range tc.Nodes {
		must(t, n.Launch())
	}
	for _, n := range tc.Nodes {
		must(t, n.WaitReady(deadline(t, waitTimeout)))
	}
	for leader(t, tc) == worker {
		must(t, worker.Kill())
		leader(t, tc) // a witness takes over
		must(t, worker.Start(deadline(t, waitTimeout)))
	}

	var ids []fsm.BuildID
	await(t, "the missed push to be built", func(context.Context) (bool, error) {
		ids = buildsAtLeader(t, tc)
		return len(ids) == 2, fmt.Errorf("builds = %v, want 2", ids)
	})
	if b := awaitEnd(t, anyNode(t, tc), ids[1]); b.SHA != missed || b.Status != fsm.Passed {
		t.Errorf("second build = %+v, want commit %s to pass", b, missed)
	}
	await(t, "a witness to check the remote", func(context.Context) (bool, error) {
		return slices.ContainsFunc(witnesses, func(n *testcluster.Node) bool {
			return strings.Contains(n.Log(), remotesChecked+"1 not_answered=0")
		}), errors.New("no witness has logged a check")
	})
}

// wantMissedPush checks the commit metadata of a build that catch-up created.
func wantMissedPush(t *testing.T, b api.Build, r *testcluster.Repository) {
	t.Helper()
	if b.Repo != r.Name || b.RetryOf != 0 || b.Event != fsm.EventPush && b.Event != fsm.EventTag {
		t.Errorf("build %d = %+v, want a first build of a push or tag", b.ID, b)
	}
	if b.Author != "lab" || b.Message != "commit of "+t.Name() {
		t.Errorf("build %d has message %q and author %q", b.ID, b.Message, b.Author)
	}
}
