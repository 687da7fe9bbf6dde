package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// latency builds N distinct commits sequentially. It measures from the time that the client sees a build accepted to
// the start of the step's process, and to the event that the build has passed. The client and the nodes share a
// clock.
func latency(ctx context.Context, b *bench) error {
	n := envInt("N", 200)
	if _, err := b.repo.Commit("first", smallProject("true", "")); err != nil {
		return err
	}
	shas, err := b.repo.Commits(n + 1)
	if err != nil {
		return err
	}
	if err := b.warmUp(ctx, shas[0]); err != nil {
		return err
	}
	logf("building %d commits sequentially", n)
	var start, passed []float64
	for i, sha := range shas[1:] {
		build, err := b.trigger(ctx, sha, fmt.Sprintf("latency-%d", i))
		if err != nil {
			return err
		}
		accepted := time.Now()
		done, err := b.waitPassed(ctx, build.ID)
		if err != nil {
			return err
		}
		passed = append(passed, milliseconds(time.Since(accepted)))
		first, err := firstStepStart(done)
		if err != nil {
			return err
		}
		start = append(start, max(0, milliseconds(first.Sub(accepted))))
	}
	printMetric("start_p50_ms", percentile(start, 50))
	printMetric("start_p99_ms", percentile(start, 99))
	printMetric("passed_p50_ms", percentile(passed, 50))
	printMetric("passed_p99_ms", percentile(passed, 99))
	return nil
}

func firstStepStart(b api.Build) (time.Time, error) {
	for _, j := range b.Jobs {
		if j.Kind == fsm.KindRun && len(j.Attempts) > 0 && len(j.Attempts[0].Steps) > 0 {
			return j.Attempts[0].Steps[0].StartedAt, nil
		}
	}
	return time.Time{}, fmt.Errorf("build %d has no steps", b.ID)
}

// throughput starts builds of N distinct commits from 16 clients, and measures until the last one has passed. It does
// so with the default checkout, and then with N other commits that skip the checkout.
//
// All commits exist before the first build, so a node's first full fetch brings them all; fresh measures commits that
// arrive one by one. Each build still fetches once to verify its ref, and builds that wait together share that fetch.
// cpu_ms_per_build is the CPU time of the three nodes, and child_cpu_ms_per_build that of git and the steps. Half of
// the nodes' time is system calls, mostly for the Raft logs, for creating files and for sealing job logs.
func throughput(ctx context.Context, b *bench) error {
	if err := b.printThroughput(ctx, "", ""); err != nil {
		return err
	}
	return b.printThroughput(ctx, "noclone_", "clone: {skip: true}\n")
}

// printThroughput builds N new commits whose pipeline has the given extra keys. It prints the rate of builds, and the
// CPU time that all nodes together use for one. The nodes' child processes, which are git and the steps, have a key of
// their own.
func (b *bench) printThroughput(ctx context.Context, prefix, extra string) error {
	name := prefix + "builds"
	if _, err := b.repo.Commit(name, smallProject("true", extra)); err != nil {
		return err
	}
	shas, err := b.repo.Commits(envInt("N", 500) + 1)
	if err != nil {
		return err
	}
	if err := b.warmUp(ctx, shas[0]); err != nil {
		return err
	}
	shas = shas[1:]
	logf("measuring %s of %d distinct commits from 16 clients", name, len(shas))
	before, err := b.totalCPU()
	if err != nil {
		return err
	}
	rate, err := b.measureThroughput(ctx, shas, name)
	if err != nil {
		return err
	}
	after, err := b.totalCPU()
	if err != nil {
		return err
	}
	printMetric(prefix+"builds_per_s", rate)
	printMetric(prefix+"cpu_ms_per_build", 1000*(after.own-before.own)/float64(len(shas)))
	printMetric(prefix+"child_cpu_ms_per_build", 1000*(after.children-before.children)/float64(len(shas)))
	return nil
}

func (b *bench) totalCPU() (total cpuTime, err error) {
	nodes, err := b.cpuSeconds()
	for _, n := range nodes {
		total.own += n.own
		total.children += n.children
	}
	return total, err
}

// measureThroughput starts a build for each SHA, and returns the number of passed builds per second.
func (b *bench) measureThroughput(ctx context.Context, shas []string, name string) (float64, error) {
	clients, groupCtx := errgroup.WithContext(ctx)
	clients.SetLimit(16)
	start := time.Now()
	oldest, err := b.trigger(ctx, shas[0], name+"-0")
	if err != nil {
		return 0, err
	}
	for i, sha := range shas[1:] {
		clients.Go(func() error {
			_, err := b.trigger(groupCtx, sha, fmt.Sprintf("%s-%d", name, i+1))
			return err
		})
	}
	if err := clients.Wait(); err != nil {
		return 0, err
	}
	logf("all builds accepted after %s", time.Since(start).Round(time.Millisecond))
	if err := b.waitAllFinished(ctx); err != nil {
		return 0, err
	}
	elapsed := time.Since(start)
	builds, err := b.listBuilds(ctx, oldest.ID)
	if err != nil {
		return 0, err
	}
	for _, build := range builds {
		if build.Status != fsm.Passed {
			return 0, fmt.Errorf("build %d %s: %s", build.ID, build.Status, build.Reason)
		}
	}
	if len(builds) != len(shas) {
		return 0, fmt.Errorf("%d builds for %d commits", len(builds), len(shas))
	}
	return float64(len(shas)) / elapsed.Seconds(), nil
}
