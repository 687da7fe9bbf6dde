package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// failover kills the leader N times with 200 jobs queued or running, and measures the time until the next job is
// assigned. It restarts the killed node before the next round.
func failover(ctx context.Context, b *bench) error {
	const jobs = 200
	rounds := envInt("N", 20)
	sha, err := b.repo.Commit("first", map[string]string{
		// With two cores a node, twelve jobs run at a time, so the queue outlasts the election.
		"narwhal.yml": "name: slow\nresources: {cpu: 500m, memory: 16Mi}\nsteps:\n" +
			"  - command: sleep 0.2; echo $NARWHAL_JOB $NARWHAL_ATTEMPT >> " + b.ledgerPath() + "\n",
	})
	if err != nil {
		return err
	}
	if err := b.warmUp(ctx, sha); err != nil {
		return err
	}
	var dispatch []float64
	lost, duplicated := 0, 0
	for round := range rounds {
		pause, roundLost, roundDuplicated, err := b.killLeader(ctx, sha, round, jobs)
		if err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
		logf("round %d: scheduling resumed after %s, lost %d, duplicated %d", round+1, pause.Round(time.Millisecond), roundLost, roundDuplicated)
		dispatch = append(dispatch, pause.Seconds())
		lost, duplicated = lost+roundLost, duplicated+roundDuplicated
	}
	printMetric("dispatch_p50_s", percentile(dispatch, 50))
	printMetric("dispatch_p95_s", percentile(dispatch, 95))
	printMetric("dispatch_max_s", percentile(dispatch, 100))
	printMetric("lost", float64(lost))
	printMetric("doubled", float64(duplicated))
	return nil
}

func (b *bench) killLeader(ctx context.Context, sha string, round, jobs int) (pause time.Duration, lost, duplicated int, err error) {
	clients, groupCtx := errgroup.WithContext(ctx)
	clients.SetLimit(16)
	ids := make([]fsm.BuildID, jobs)
	for i := range jobs {
		clients.Go(func() error {
			build, err := b.trigger(groupCtx, sha, fmt.Sprintf("failover-%d-%d", round, i))
			ids[i] = build.ID
			return err
		})
	}
	if err := clients.Wait(); err != nil {
		return 0, 0, 0, err
	}
	leader, err := b.cluster.Leader(ctx)
	if err != nil {
		return 0, 0, 0, err
	}
	killed := time.Now()
	if err := leader.Kill(); err != nil {
		return 0, 0, 0, err
	}
	if b.client, err = b.cluster.Client(); err != nil {
		return 0, 0, 0, err
	}
	if err := b.waitAssignedAfter(ctx, killed); err != nil {
		return 0, 0, 0, err
	}
	if err := leader.Start(ctx); err != nil {
		return 0, 0, 0, err
	}
	if err := b.waitAllFinished(ctx); err != nil {
		return 0, 0, 0, err
	}
	if err := b.cluster.WaitReady(ctx); err != nil {
		return 0, 0, 0, err
	}
	builds, err := b.readBuilds(ctx, ids)
	if err != nil {
		return 0, 0, 0, err
	}
	repeated, err := b.countRepeatedAttempts(jobs)
	if err != nil {
		return 0, 0, 0, err
	}
	result := testcluster.CheckFailover(builds, killed)
	for _, l := range result.Lost {
		logf("build %d %s: %s", l.ID, l.Status, l.Reason)
	}
	return result.NextDispatch, len(result.Lost), result.Duplicated + repeated, nil
}

// waitAssignedAfter waits until a job has been assigned after the kill.
func (b *bench) waitAssignedAfter(ctx context.Context, killed time.Time) error {
	for {
		page, err := b.client.Jobs(ctx, runningJobs)
		if err == nil {
			for _, j := range page.Jobs {
				if a := j.Attempts; len(a) > 0 && a[len(a)-1].AssignedAt.After(killed) {
					return nil
				}
			}
		}
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("wait for an assignment after the kill: %w", ctx.Err())
		}
	}
}

func (b *bench) readBuilds(ctx context.Context, ids []fsm.BuildID) ([]api.Build, error) {
	out := make([]api.Build, 0, len(ids))
	for _, id := range ids {
		build, err := b.client.Build(ctx, id)
		if err != nil {
			return nil, err
		}
		out = append(out, build)
	}
	return out, nil
}

// countRepeatedAttempts counts the attempts that ran their step more than once, according to the ledger, and then
// clears the ledger. A job may run again in a new attempt if its node was killed; that is not counted.
func (b *bench) countRepeatedAttempts(jobs int) (n int, err error) {
	data, err := os.ReadFile(b.ledgerPath())
	if err != nil {
		return 0, err
	}
	times := make(map[string]int)
	for line := range strings.Lines(string(data)) {
		if times[line]++; times[line] > 1 {
			n++
		}
	}
	if len(times) < jobs {
		return 0, fmt.Errorf("%d jobs passed, but the ledger has only %d attempts", jobs, len(times))
	}
	return n, os.Truncate(b.ledgerPath(), 0)
}

// ledgerPath returns the file to which each step appends its job and attempt.
func (b *bench) ledgerPath() string { return filepath.Join(b.dir, "ran") }

// starved saturates all cores with builds for SECONDS, and counts the elections. The jobs have no CPU limit, and each
// runs four busy loops for each core.
func starved(ctx context.Context, b *bench) error {
	seconds := envInt("SECONDS", 60)
	sha, err := b.repo.Commit("busy", map[string]string{
		"narwhal.yml": fmt.Sprintf("name: busy\nimage: %s\nresources: {memory: 128Mi}\nsteps:\n"+
			"  - command: for i in $(seq $((4 * $(nproc)))); do while :; do :; done & done; sleep %d\n", image, seconds),
	})
	if err != nil {
		return err
	}
	before := b.countElections()
	var ids []fsm.BuildID
	for i := range 2 * len(b.cluster.Nodes) {
		build, err := b.trigger(ctx, sha, fmt.Sprintf("busy-%d", i))
		if err != nil {
			return err
		}
		ids = append(ids, build.ID)
	}
	logf("running %d CPU-bound builds for %d s", len(ids), seconds)
	for _, id := range ids {
		if _, err := b.waitPassed(ctx, id); err != nil {
			return err
		}
	}
	printMetric("elections", float64(b.countElections()-before))
	return nil
}

// countElections counts the elections won so far, according to the nodes' logs.
func (b *bench) countElections() int {
	n := 0
	for _, node := range b.cluster.Nodes {
		n += strings.Count(node.Log(), "this node leads\"")
	}
	return n
}
