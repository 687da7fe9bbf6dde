package e2e

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestClockSkew runs three nodes whose clocks are an hour apart. It changes the clocks while jobs run, and kills the
// leader. No job may be lost, time out or run twice as a result.
func TestClockSkew(t *testing.T) {
	t.Parallel()
	clockBinary := filepath.Join(t.TempDir(), "narwhal")
	must(t, testcluster.BuildWithClock(t.Context(), "..", clockBinary))
	tc := cluster(t, testcluster.Options{Binary: clockBinary, Args: fastFlags, Clocks: []time.Duration{0, time.Hour, -time.Hour}})
	for i, want := range []time.Duration{0, time.Hour, -time.Hour} {
		wantClock(t, tc.Nodes[i], want)
	}
	t.Run("clocks jump during jobs", func(t *testing.T) { clocksJumpDuringJobs(t, tc) })
	t.Run("leader with a wrong clock", func(t *testing.T) { leaderWithWrongClock(t, tc) })
	t.Run("schedule after a clock jump", func(t *testing.T) { scheduleAfterClockJump(t, tc) })
	wantAgreement(t, tc)
}

// setClock sets a node's clock offset and checks that it took effect.
func setClock(t *testing.T, n *testcluster.Node, ahead time.Duration) {
	t.Helper()
	must(t, n.SetClock(ahead))
	wantClock(t, n, ahead)
}

// wantClock checks the offset of a host's clock. It reads the Date header, because the API's times follow the majority.
func wantClock(t *testing.T, n *testcluster.Node, ahead time.Duration) {
	t.Helper()
	resp, err := http.Get(n.API + "/healthz")
	must(t, err)
	defer resp.Body.Close()

	shown, err := http.ParseTime(resp.Header.Get("Date"))
	must(t, err)
	if off := shown.Sub(time.Now().Add(ahead)).Abs(); off > 10*time.Minute {
		t.Fatalf("the clock of %s is %s off", n.Name, off)
	}
}

// clocksJumpDuringJobs moves all clocks back and forth and kills the leader, while each other node runs a job.
func clocksJumpDuringJobs(t *testing.T, tc *testcluster.Cluster) {
	leaderNode := leader(t, tc)
	var jobs []gatedBuild
	for _, n := range tc.Nodes {
		if n != leaderNode {
			jobs = append(jobs, startGatedBuild(t, tc, n))
		}
	}
	for _, ahead := range []time.Duration{time.Hour, -time.Hour, time.Hour} {
		for i, n := range tc.Nodes {
			setClock(t, n, ahead*time.Duration(1-2*(i%2)))
		}
		runPassingBuild(t, leaderNode)
	}
	setClock(t, leaderNode, time.Hour)
	runPassingBuild(t, leaderNode)
	must(t, leaderNode.Kill())
	for _, n := range tc.Nodes {
		if n != leaderNode {
			setClock(t, n, 0)
		}
	}
	runPassingBuild(t, awaitNewLeader(t, tc, leaderNode))
	for _, g := range jobs {
		g.release(t)
		b := awaitEnd(t, g.client, g.build)
		wantStatus(t, b, fsm.Passed)
		if n := len(job(t, b, "build").Attempts); n != 1 || g.ran.count(t, "1 ends") != 1 {
			t.Errorf("the job took %d attempts: %s", n, summarize(b))
		}
	}
	must(t, leaderNode.SetClock(0))
	must(t, leaderNode.Start(deadline(t, waitTimeout)))
	settle(t, tc)
}

// scheduleAfterClockJump moves the clocks past a scheduled time twice. That time must create exactly one build.
func scheduleAfterClockJump(t *testing.T, tc *testcluster.Cluster) {
	c, r := anyNode(t, tc), repository(t)
	r.Name += "-scheduled" // a build of the test's other repositories would replace the schedule
	due := time.Now().UTC().Add(30 * time.Minute)
	wantStatus(t, awaitEnd(t, c, trigger(t, c, r, commit(t, r, fmt.Sprintf(smallJob+`
schedule: [{cron: "%d * * * *", branch: main}]
steps: [{command: 'true'}]
`, due.Minute()))).ID), fsm.Passed)
	builds := func(ctx context.Context) (scheduledBuilds []api.Build, err error) {
		page, err := c.Builds(ctx, client.Filter{Repo: r.Name, Limit: 10})
		for _, b := range page.Builds {
			if b.Event == fsm.EventSchedule {
				scheduledBuilds = append(scheduledBuilds, b)
			}
		}
		return scheduledBuilds, err
	}
	for _, ahead := range []time.Duration{40 * time.Minute, 0, 40 * time.Minute} {
		for _, n := range tc.Nodes {
			setClock(t, n, ahead)
		}
		await(t, "the cluster to follow the clocks", func(context.Context) (bool, error) {
			other := repository(t)
			b := awaitEnd(t, c, trigger(t, c, other, commit(t, other, smallJob+"steps: [{command: 'true'}]\n")).ID)
			wantStatus(t, b, fsm.Passed)
			return (time.Until(b.EndedAt) - ahead).Abs() < 10*time.Minute, nil
		})
		await(t, "the scheduled build", func(ctx context.Context) (bool, error) {
			found, err := builds(ctx)
			return len(found) > 0, err
		})
	}
	found, err := builds(deadline(t, waitTimeout))
	must(t, err)
	if len(found) != 1 {
		t.Errorf("one scheduled time created %d builds", len(found))
	}
	for _, n := range tc.Nodes {
		setClock(t, n, 0)
	}
}

// leaderWithWrongClock steps the leader's clock by a year. It must hand over, and no wrong time may remain.
func leaderWithWrongClock(t *testing.T, tc *testcluster.Cluster) {
	for _, ahead := range []time.Duration{8760 * time.Hour, -8760 * time.Hour} {
		wrong := leader(t, tc)
		setClock(t, wrong, ahead)
		c := nodeClient(t, awaitNewLeader(t, tc, wrong))

		r := repository(t)
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"\nsteps: [{command: 'true'}]\n")).ID)
		wantStatus(t, b, fsm.Passed)
		if time.Since(b.EndedAt).Abs() > 10*time.Minute {
			t.Errorf("the build ended at %s", b.EndedAt)
		}
		setClock(t, wrong, 0)
	}
}
