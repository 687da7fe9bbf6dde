package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestLeaseSurvivesLeaderChange crashes a node that runs a job and, halfway through its lease, the leader. The next
// leader must continue the same lease, and reschedule the job when it expires. Restarting the lease would take 50%
// longer.
func TestLeaseSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	const lease = 45 * time.Second
	tc := cluster(t, testcluster.Options{Nodes: 4, Args: []string{"--lost-after", lease.String()}}) // three of them are voters
	nodes, err := anyNode(t, tc).Nodes(deadline(t, waitTimeout))
	must(t, err)
	at := slices.IndexFunc(tc.Nodes, func(n *testcluster.Node) bool {
		return slices.ContainsFunc(nodes, func(m api.Node) bool { return m.ID == n.ID && m.Role != "voter" })
	})
	if at < 0 {
		t.Fatalf("all nodes are voters: %+v", nodes)
	}
	victim, leaderNode := tc.Nodes[at], leader(t, tc)
	g := startGatedBuild(t, tc, victim)

	must(t, victim.Crash())
	died := time.Now()
	time.Sleep(lease / 2)
	must(t, leaderNode.Crash())
	leaderless := time.Now()
	next := leader(t, tc)
	g.awaitAttempt(t, 2)
	g.release(t)
	g.wantSecondAttempt(t, victim)

	timeline, err := anyNode(t, tc).Timeline(deadline(t, waitTimeout), g.build)
	must(t, err)
	event := func(description string, attempt int) api.TimelineEvent {
		t.Helper()
		i := slices.IndexFunc(timeline.Moments,
			func(m api.TimelineEvent) bool {
				return m.Name == "build" && m.What == description && m.Attempt == attempt
			})
		if i < 0 {
			t.Fatalf("the timeline does not show attempt %d %s: %+v", attempt, description, timeline.Moments)
		}
		return timeline.Moments[i]
	}
	first, lost, again := event("assigned", 1), event("lost", 1), event("assigned", 2)
	if lost.Node != victim.ID || lost.Term <= first.Term || again.Term < lost.Term || again.Node == victim.ID {
		t.Errorf("want the next leader to reschedule the job on another node: %+v, %+v, %+v", first, lost, again)
	}
	// An election should take a second. Extra time on a slow machine does not count against the lease.
	slow := max(0, awaitLeaderSince(t, next, died).Sub(leaderless)-time.Second)
	if took := again.At.Sub(died); took > lease*5/4+slow {
		t.Errorf("the job was rescheduled %s after its node crashed (%s), including %s for a slow election", took, lost.Reason, slow)
	}
}
