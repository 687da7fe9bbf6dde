package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// settleTime is how long the cluster's containers must stay the same before the next run.
const settleTime = time.Second

// bursts triggers one new commit in each of REPOS repositories at once, and waits until all builds have passed. The
// baseline runs as many bare containers at once. The two alternate for ROUNDS rounds. An additional first round creates
// the mirrors, and is reported separately.
func (b *bench) bursts(ctx context.Context, docker *client.Client) error {
	repos := make([]bench, envInt("REPOS", 20))
	for i := range repos {
		name := fmt.Sprintf("burst-%d", i)
		repo, err := testcluster.NewRepository(filepath.Join(b.dir, name), "bench/"+name)
		if err != nil {
			return err
		}
		repos[i] = bench{cluster: b.cluster, client: b.client, repo: repo}
	}
	logf("running bursts of %d jobs and of as many bare containers, alternating", len(repos))
	var bare, jobs []float64
	for round := range envInt("ROUNDS", 5) + 1 {
		elapsed, err := timeAtOnce(len(repos), func(int) error {
			_, err := bareContainer(ctx, docker, nil)
			return err
		})
		if err != nil {
			return err
		}
		bare = append(bare, elapsed.Seconds())
		if elapsed, err = timeBurst(ctx, repos, round); err != nil {
			return err
		}
		jobs = append(jobs, elapsed.Seconds())
		if err := b.waitSettled(ctx, docker); err != nil {
			return err
		}
	}
	printMetric("burst_bare_s", percentile(bare[1:], 50))
	printMetric("burst_s", percentile(jobs[1:], 50))
	printMetric("burst_ratio", percentile(jobs[1:], 50)/percentile(bare[1:], 50))
	printMetric("first_burst_ratio", jobs[0]/bare[0])
	return nil
}

// timeBurst adds a commit to each repository, and returns the time from the first trigger until all builds have passed.
func timeBurst(ctx context.Context, repos []bench, round int) (_ time.Duration, err error) {
	key := func(i int) string { return fmt.Sprintf("burst-%d-%d", round, i) }
	shas := make([]string, len(repos))
	for i, b := range repos {
		files := map[string]string{"narwhal.yml": containerHeader + "steps: [{command: 'true'}]\n", "n": key(i)}
		if shas[i], err = b.repo.Commit(key(i), files); err != nil {
			return 0, err
		}
	}
	return timeAtOnce(len(repos), func(i int) error {
		build, err := repos[i].trigger(ctx, shas[i], key(i))
		if err == nil {
			_, err = repos[i].waitPassed(ctx, build.ID)
		}
		return err
	})
}

// timeAtOnce returns the duration of n concurrent calls.
func timeAtOnce(n int, call func(i int) error) (time.Duration, error) {
	start := time.Now()
	var calls errgroup.Group
	for i := range n {
		calls.Go(func() error { return call(i) })
	}
	err := calls.Wait()
	return time.Since(start), err
}

// waitSettled waits until the nodes have removed everything of their jobs, and have stopped creating idle containers.
// That work would slow down the baseline.
func (b *bench) waitSettled(ctx context.Context, docker *client.Client) error {
	var last []string
	since := time.Now()
	return testcluster.Await(ctx, "narwhal to settle", func(ctx context.Context) (bool, error) {
		names, err := b.idleResources(ctx, docker)
		if err != nil || !slices.Equal(names, last) {
			last, since = names, time.Now()
		}
		return time.Since(since) >= settleTime, err
	})
}

// idleResources returns the sorted names of the engine's networks, and of the idleContainers of all nodes.
func (b *bench) idleResources(ctx context.Context, docker *client.Client) (names []string, err error) {
	for _, node := range b.cluster.Nodes {
		idle, err := idleContainers(ctx, docker, node.ID)
		if err != nil {
			return nil, err
		}
		names = append(names, idle...)
	}
	networks, err := docker.NetworkList(ctx, client.NetworkListOptions{})
	for _, n := range networks.Items {
		names = append(names, n.Name)
	}
	slices.Sort(names)
	return names, err
}
