package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// image is a static busybox, built by scripts/images.sh.
const image = "narwhal/busybox:test"

// containerHeader starts a narwhal.yml whose jobs run in image with a whole CPU. With a tenth of a CPU, the
// supervisor itself would be throttled.
const containerHeader = "image: " + image + "\nresources: {cpu: 1, memory: 128Mi}\n"

// build commits a narwhal.yml, builds it and waits until the build has passed.
func (b *bench) build(ctx context.Context, yml, key string) (api.Build, error) {
	return b.buildFiles(ctx, key, map[string]string{"narwhal.yml": yml})
}

// lastAttempt returns the last attempt of the build's first job.
func lastAttempt(b api.Build) (fsm.JobID, api.Attempt, error) {
	for _, j := range b.Jobs {
		if n := len(j.Attempts); j.Kind == fsm.KindRun && n > 0 {
			return j.ID, j.Attempts[n-1], nil
		}
	}
	return fsm.JobID{}, api.Attempt{}, fmt.Errorf("build %d has no attempt", b.ID)
}

// steps compares the duration of a step, from the end of the previous step to its own end, with a bare fork of the
// same shell in the same container.
func steps(ctx context.Context, b *bench) error {
	n := envInt("N", 300)
	logf("running a job of %d steps, and one step with as many forks", n)
	yml := containerHeader + "steps:\n" +
		fmt.Sprintf("  - {name: forks, command: 'i=0; while [ $i -lt %d ]; do sh -e -c true; i=$((i+1)); done'}\n", n)
	for i := range n {
		yml += fmt.Sprintf("  - {name: s%d, command: 'true'}\n", i)
	}
	var overhead, fork []float64
	for round := range envInt("ROUNDS", 5) {
		done, err := b.build(ctx, yml, fmt.Sprintf("steps-%d", round))
		if err != nil {
			return err
		}
		_, a, err := lastAttempt(done)
		if err != nil {
			return err
		}
		bare := milliseconds(a.Steps[0].EndedAt.Sub(a.Steps[0].StartedAt)) / float64(n)
		fork = append(fork, bare)
		for i, s := range a.Steps[1:] {
			overhead = append(overhead, milliseconds(s.EndedAt.Sub(a.Steps[i].EndedAt))-bare)
		}
	}
	printMetric("fork_p50_ms", percentile(fork, 50))
	printMetric("step_overhead_p50_ms", percentile(overhead, 50))
	printMetric("step_overhead_p99_ms", percentile(overhead, 99))
	return nil
}

// containers compares a one-step job, from acceptance until it has passed, with a bare container run through the
// Docker API. It measures two clusters: one pre-warms containers, which is the default, and the other does not. The
// runs alternate. Each run waits until narwhal is idle, because pre-warming would slow down the next run.
//
// It then measures jobs with services, and bursts, on the cluster with the default settings. Last, it measures jobs
// that cannot reuse each other's network namespaces.
//
// A job is timed until its result. narwhal removes its containers after that, but before the next run.
func containers(ctx context.Context, warm *bench) (err error) {
	n := envInt("N", 40)
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer func() { _ = docker.Close() }()
	cold := &bench{repo: warm.repo, dir: warm.dir}
	stop, err := cold.start(ctx, "then", "docker", []string{"--warm", "0"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	logf("running %d jobs on each cluster and %d bare containers, alternating", n, n)
	bare, took, err := timeOneStep(ctx, docker, n, "true", warmCluster{warm, 1}, warmCluster{cold, 0})
	if err != nil {
		return err
	}
	printMetric("bare_p50_ms", bare)
	printMetric("passed_p50_ms", took[0])
	printMetric("ratio_p50", took[0]/bare)
	printMetric("made_then_p50_ms", took[1])
	printMetric("made_then_ratio_p50", took[1]/bare)
	if err := warm.serviceJobs(ctx, docker); err != nil {
		return err
	}
	if err := warm.bursts(ctx, docker); err != nil {
		return err
	}
	logf("running %d jobs that leave a socket and %d bare containers, alternating", n, n)
	if bare, took, err = timeOneStep(ctx, docker, n, leaveSocket, warmCluster{cold, 0}); err != nil {
		return err
	}
	printMetric("made_then_socket_ratio_p50", took[0]/bare)
	return nil
}

// leaveSocket closes a connection on loopback. Its socket keeps later jobs out of the network namespace for a minute.
const leaveSocket = "nc -l -p 9000 -e true & until nc 127.0.0.1 9000 </dev/null; do :; done"

// warmCluster is a cluster with the number of containers that its first node pre-warms.
type warmCluster struct {
	*bench
	containers int
}

// timeOneStep returns the median milliseconds of n bare containers, and of n jobs on each cluster that run command.
func timeOneStep(ctx context.Context, docker *client.Client, n int, command string,
	clusters ...warmCluster) (bare float64, jobs []float64, err error) {
	const warmUp = 2 // rounds that create mirrors, connections and networks
	var bareTimes []float64
	jobTimes := make([][]float64, len(clusters))
	for range n + warmUp {
		elapsed, err := bareContainer(ctx, docker, nil)
		if err != nil {
			return 0, nil, err
		}
		bareTimes = append(bareTimes, milliseconds(elapsed))
		for i, c := range clusters {
			files := map[string]string{"narwhal.yml": fmt.Sprintf("%ssteps: [{command: %q}]\n", c.onFirstNode(), command)}
			if elapsed, err = c.timeCommit(ctx, "docker-"+rand.Text(), files); err != nil {
				return 0, nil, err
			}
			jobTimes[i] = append(jobTimes[i], milliseconds(elapsed))
			if err := c.waitIdle(ctx, docker, c.containers); err != nil {
				return 0, nil, err
			}
		}
	}
	for _, times := range jobTimes {
		jobs = append(jobs, percentile(times[warmUp:], 50))
	}
	return percentile(bareTimes[warmUp:], 50), jobs, nil
}

// onFirstNode is containerHeader for jobs that run on the first node.
func (b *bench) onFirstNode() string {
	return containerHeader + "labels: {node: " + b.cluster.Nodes[0].Name + "}\n"
}

// timeCommit builds a new commit with these files, and returns the time from acceptance until the build has passed.
func (b *bench) timeCommit(ctx context.Context, key string, files map[string]string) (time.Duration, error) {
	files["n"] = key
	sha, err := b.repo.Commit(key, files)
	if err != nil {
		return 0, err
	}
	build, err := b.trigger(ctx, sha, key)
	if err != nil {
		return 0, err
	}
	accepted := time.Now()
	_, err = b.waitPassed(ctx, build.ID)
	return time.Since(accepted), err
}

// waitIdle waits until the first node has exactly the given number of pre-warmed containers, and none of a job.
func (b *bench) waitIdle(ctx context.Context, docker *client.Client, ready int) error {
	return testcluster.Await(ctx, "narwhal to be idle", func(ctx context.Context) (bool, error) {
		names, err := idleContainers(ctx, docker, b.cluster.Nodes[0].ID)
		return err == nil && strings.Count(strings.Join(names, " "), "-warm-") == ready, err
	})
}

// idleContainers returns the names of a node's pre-warmed containers and namespace holders. It returns an error if one
// of them is not running, or if the node has another container.
func idleContainers(ctx context.Context, docker *client.Client, node fsm.NodeID) (names []string, err error) {
	nodeFilter := make(client.Filters).Add("label", "narwhal.node="+string(node))
	found, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: nodeFilter})
	for _, c := range found.Items {
		// Just after a job's result, the engine may still list the job's container as running.
		name := fmt.Sprint(c.Names)
		if c.State != container.StateRunning || !strings.Contains(name, "-warm-") && !strings.Contains(name, "-netns-") {
			return nil, fmt.Errorf("container %s is %s", name, c.State)
		}
		names = append(names, name)
	}
	return names, err
}

// bareContainer returns the time to create, run and remove a container with a trivial command. host may be nil.
func bareContainer(ctx context.Context, docker *client.Client, host *container.HostConfig) (time.Duration, error) {
	start := time.Now()
	config := &container.Config{Image: image, Cmd: []string{"sh", "-c", "true"}}
	created, err := docker.ContainerCreate(ctx, client.ContainerCreateOptions{Config: config, HostConfig: host})
	if err != nil {
		return 0, err
	}
	wait := docker.ContainerWait(ctx, created.ID, client.ContainerWaitOptions{
		Condition: container.WaitConditionNextExit,
	})
	if _, err := docker.ContainerStart(ctx, created.ID, client.ContainerStartOptions{}); err != nil {
		return 0, err
	}
	select {
	case <-wait.Result:
	case err := <-wait.Error:
		return 0, err
	}
	_, err = docker.ContainerRemove(ctx, created.ID, client.ContainerRemoveOptions{})
	return time.Since(start), err
}

// cancel measures how long a job's processes live after it is canceled. It measures jobs that exit on SIGTERM, and
// jobs that ignore it and are killed after the grace period.
func cancel(ctx context.Context, b *bench) error {
	n := envInt("N", 20)
	logf("canceling %d jobs that exit on SIGTERM", n)
	exitTimes, err := b.timeCancels(ctx, n, "handles", "sleep 600 & trap 'kill $!; exit 1' TERM; echo ready; wait")
	if err != nil {
		return err
	}
	printMetric("gone_p50_s", percentile(exitTimes, 50))
	printMetric("gone_p95_s", percentile(exitTimes, 95))
	n = envInt("IGNORING", 3)
	logf("canceling %d jobs that ignore SIGTERM", n)
	killTimes, err := b.timeCancels(ctx, n, "ignores", "trap '' TERM; echo ready; while true; do sleep 1; done")
	if err != nil {
		return err
	}
	printMetric("ignored_gone_p95_s", percentile(killTimes, 95))
	return nil
}

func (b *bench) timeCancels(ctx context.Context, n int, key, command string) ([]float64, error) {
	yml := containerHeader + fmt.Sprintf("steps: [{command: %q}]\n", command)
	sha, err := b.repo.Commit(key, map[string]string{"narwhal.yml": yml})
	if err != nil {
		return nil, err
	}
	var seconds []float64
	for i := range n {
		build, err := b.trigger(ctx, sha, fmt.Sprintf("%s-%d", key, i))
		if err != nil {
			return nil, err
		}
		job := fsm.JobID{Build: build.ID, Seq: 1}
		if err := b.waitLine(ctx, build.ID, job, "ready"); err != nil {
			return nil, err
		}
		start := time.Now()
		if _, err := b.client.CancelBuild(ctx, build.ID); err != nil {
			return nil, err
		}
		// The build ends when its node has seen the container exit.
		if err := b.client.FollowBuild(ctx, build.ID, func(api.Build) error { return nil }); err != nil {
			return nil, err
		}
		seconds = append(seconds, time.Since(start).Seconds())
	}
	return seconds, nil
}
