package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/link"
)

const (
	scaleRepos   = 10
	jobsPerBuild = 10
	shortestJob  = 30 * time.Second
	longestJob   = 90 * time.Second
	// afterFailover is long enough for the new leader to declare a worker lost.
	afterFailover = link.DefaultLost + 10*time.Second
)

// scale queues JOBS jobs on three voters that only plan, and connects WORKERS simulated workers with room for one job
// each. Once the first jobs end, it measures for SECONDS. It then kills the leader.
//
// The workers share one process, and use the real tunnels and stream. Each holds a job for 30 to 90 s, and then sends a
// 3 kB log and the result; there is no checkout. That fixes the rate at about 17 jobs a second, so jobs_per_s is not a
// capacity. The memory is the leader's peak since its start.
func scale(ctx context.Context, b *bench) error {
	workers, jobs := envInt("WORKERS", 1000), envInt("JOBS", 10_000)
	window := time.Duration(envInt("SECONDS", 90)) * time.Second
	if needed := workers * int(2+window/shortestJob); jobs < needed {
		return fmt.Errorf("the queue could become empty: set JOBS to at least %d, or lower WORKERS or SECONDS", needed)
	}
	elections := b.countElections()
	builds, err := b.fillQueue(ctx, jobs)
	if err != nil {
		return err
	}
	token, err := b.client.CreateWorkerToken(ctx,
		api.NewWorkerToken{Name: "scale", Trust: []fsm.TrustLevel{fsm.TrustRepository}}, client.NewKey())
	if err != nil {
		return err
	}
	start := time.Now()
	fleet, err := startFleet(ctx, b.cluster, token.Secret, workers)
	if err != nil {
		return err
	}
	defer fleet.stop()
	joined, err := fleet.waitConnected(ctx, start)
	if err != nil {
		return err
	}
	printMetric("join_s", joined.Seconds())
	if err := b.measureLeader(ctx, fleet, window); err != nil {
		return err
	}
	if err := b.measureWorkersReturn(ctx, fleet); err != nil {
		return err
	}
	printMetric("elections", float64(b.countElections()-elections-1)) // one follows the kill
	lost, err := b.countLost(ctx, fleet, builds)
	if err != nil {
		return err
	}
	printMetric("lost", float64(lost))
	return nil
}

// fillQueue starts builds with at least the given number of jobs in total, and waits until all are planned.
func (b *bench) fillQueue(ctx context.Context, jobs int) ([]fsm.BuildID, error) {
	requests, err := b.createScaleRepos()
	if err != nil {
		return nil, err
	}
	ids := make([]fsm.BuildID, (jobs+jobsPerBuild-1)/jobsPerBuild)
	logf("planning %d builds of %d jobs", len(ids), jobsPerBuild)
	clients, groupCtx := errgroup.WithContext(ctx)
	clients.SetLimit(4)
	for i := range ids {
		clients.Go(func() error {
			build, err := b.client.CreateBuild(groupCtx, requests[i%len(requests)], fmt.Sprintf("scale-%d", i))
			ids[i] = build.ID
			return err
		})
	}
	if err := clients.Wait(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return ids, testcluster.Await(ctx, "all jobs to be queued", func(ctx context.Context) (bool, error) {
		s, err := b.client.Status(ctx)
		if err != nil {
			return false, err
		}
		return s.Jobs.Queued == len(ids)*jobsPerBuild, fmt.Errorf("%d jobs are queued", s.Jobs.Queued)
	})
}

// createScaleRepos returns the request for a build of each repository.
func (b *bench) createScaleRepos() (requests []api.NewBuild, err error) {
	var file strings.Builder
	file.WriteString("jobs:\n")
	for i := range jobsPerBuild {
		fmt.Fprintf(&file, "  test%d: {image: alpine, resources: {cpu: 1, memory: 1Gi}, steps: [{command: make test}]}\n", i)
	}
	for i := range scaleRepos {
		repo, err := testcluster.NewRepository(filepath.Join(b.dir, fmt.Sprint("scale", i)), fmt.Sprint("bench/scale", i))
		if err != nil {
			return nil, err
		}
		sha, err := repo.Commit("first", map[string]string{"narwhal.yml": file.String(), "README": repo.Name})
		if err != nil {
			return nil, err
		}
		requests = append(requests, api.NewBuild{Repo: repo.Name, CloneURL: repo.URL(), SHA: sha, Ref: "refs/heads/main"})
	}
	return requests, nil
}

// measureLeader waits until jobs begin to end, and then prints the figures for a period without faults.
func (b *bench) measureLeader(ctx context.Context, fleet *simFleet, window time.Duration) error {
	leader, err := b.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	logf("measuring the leader at %s for %s, after %s", leader.API, window, shortestJob)
	if !backoff.Sleep(ctx, shortestJob) {
		return ctx.Err()
	}
	start := time.Now()
	before, err := b.cpuSeconds()
	if err != nil {
		return err
	}
	if !backoff.Sleep(ctx, window) {
		return ctx.Err()
	}
	after, err := b.cpuSeconds()
	if err != nil {
		return err
	}
	elapsed, delays := time.Since(start), fleet.dispatchDelays(start)
	rss, err := memoryMB(leader.PID(), "VmHWM:")
	if err != nil {
		return err
	}
	i := slices.Index(b.cluster.Nodes, leader)
	printMetric("jobs_per_s", float64(len(delays))/elapsed.Seconds())
	printMetric("dispatch_p50_ms", percentile(delays, 50))
	printMetric("dispatch_p95_ms", percentile(delays, 95))
	printMetric("leader_cpu_pct", 100*(after[i].own-before[i].own)/elapsed.Seconds())
	printMetric("leader_rss_mb", rss)
	return nil
}

// measureWorkersReturn kills the leader, which stays down.
func (b *bench) measureWorkersReturn(ctx context.Context, fleet *simFleet) error {
	leader, err := b.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	logf("killing the leader")
	killed := time.Now()
	if err := leader.Kill(); err != nil {
		return err
	}
	took, err := fleet.waitConnected(ctx, killed)
	if err != nil {
		return err
	}
	printMetric("reconnect_s", took.Seconds())
	if !backoff.Sleep(ctx, time.Until(killed.Add(afterFailover))) {
		return ctx.Err()
	}
	b.client, err = b.cluster.Client()
	return err
}

// countLost counts the jobs that needed another attempt, did not pass, never reached their worker, or lack a result that
// the leader has acknowledged.
func (b *bench) countLost(ctx context.Context, fleet *simFleet, ids []fsm.BuildID) (lost int, err error) {
	acknowledged := fleet.jobs(resultAcknowledged)
	if len(acknowledged) == 0 {
		return 0, errors.New("no job has ended")
	}
	if _, err := b.client.BuildConsistent(ctx, ids[0]); err != nil { // the client's later reads are at least as new
		return 0, err
	}
	builds, err := b.readBuilds(ctx, ids)
	if err != nil {
		return 0, err
	}
	if !backoff.Sleep(ctx, 2*time.Second) { // for the assignments that are in transit
		return 0, ctx.Err()
	}
	received := fleet.jobs(jobReceived)
	for _, build := range builds {
		for _, j := range build.Jobs {
			mustPass := acknowledged[j.ID] || j.Status.Terminal()
			missed := j.Kind == fsm.KindRun && len(j.Attempts) > 0 && !received[j.ID]
			if len(j.Attempts) > 1 || mustPass && j.Status != fsm.Passed || missed {
				lost++
				if lost <= 10 {
					logf("job %s is %s after %d attempts", j.ID, j.Status, len(j.Attempts))
				}
			}
		}
	}
	return lost, nil
}
