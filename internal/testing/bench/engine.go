package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// The images of `scripts/images.sh engine`.
const (
	engineImage = "narwhal/engine:test"
	clientImage = "narwhal/docker:test"
)

// engineJob is one kind of job in the benchmark of the private engine.
type engineJob struct {
	grant    string // the repository's capabilities
	pipeline string // the keys after the image and the resources
}

// privateEngine measures the cost of the capability engine: for a job that does not use it, for a job's first container,
// and in downloads of an image that an earlier job has pulled. The jobs of each comparison alternate.
func privateEngine(ctx context.Context, b *bench) (err error) {
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer func() { _ = docker.Close() }()

	upstream, err := registrytest.StartUpstream(ctx, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, upstream.Close()) }()
	registry, err := serveOnBridge(ctx, docker, upstream)
	if err != nil {
		return err
	}

	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	stop, err := b.start(ctx, "nodes", "docker",
		[]string{"--allow", "engine,docker", "--engine-image", engineImage, "--insecure-registry", registry})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	const unused = "steps: [{command: 'true'}]"
	if _, err := b.runEngineJob(ctx, engineJob{"none", unused}); err != nil { // for its pre-warmed container
		return err
	}
	if err := b.compareEngineJobs(ctx, docker, "unused", engineJob{"engine", unused}, engineJob{"none", unused}); err != nil {
		return err
	}
	if err := b.measureFirstRun(ctx, docker, upstream, registry); err != nil {
		return err
	}
	return b.measureSecondPull(ctx, docker, upstream, registry)
}

// serveOnBridge makes the registry reachable from jobs, and returns its address.
func serveOnBridge(ctx context.Context, docker *client.Client, upstream *registrytest.Upstream) (string, error) {
	bridge, err := docker.NetworkInspect(ctx, network.NetworkBridge, client.NetworkInspectOptions{})
	if err != nil {
		return "", err
	}
	return upstream.ListenInNetwork(bridge.Network.IPAM.Config[0].Subnet.String())
}

// runsImage returns the steps of a job with one `docker run`.
func runsImage(name string) string {
	return fmt.Sprintf("steps: [{command: 'docker run --rm %s true'}]", name)
}

// measureFirstRun runs an image that the host's engine has, and that the private engine gets from the node's cache.
func (b *bench) measureFirstRun(ctx context.Context, docker *client.Client, upstream *registrytest.Upstream, registry string) error {
	const name = "bench/small:1"
	pushed, err := upstream.Push(ctx, name)
	if err != nil {
		return err
	}
	defer func() { _, _ = docker.ImageRemove(ctx, pushed.Name, client.ImageRemoveOptions{}) }()

	return b.compareEngineJobs(ctx, docker, "first_run",
		engineJob{"engine", runsImage(registry + "/" + name)}, engineJob{"docker", "docker: true\n" + runsImage(pushed.Name)})
}

// measureSecondPull counts the bytes that the registry sends to two jobs that run an image of MB megabytes.
func (b *bench) measureSecondPull(ctx context.Context, docker *client.Client, upstream *registrytest.Upstream, registry string) error {
	const name = "bench/large:1"
	layer, err := registrytest.RandomLayer(int64(envInt("MB", 20)) * 1e6)
	if err != nil {
		return err
	}
	if _, err := upstream.Push(ctx, name, layer); err != nil {
		return err
	}

	for _, key := range []string{"first_pull_kib", "second_pull_kib"} {
		upstream.TakeSent()
		if _, err := b.timeEngineJob(ctx, docker, engineJob{"engine", runsImage(registry + "/" + name)}); err != nil {
			return err
		}
		printMetric(key, float64(upstream.TakeSent())/1024)
	}
	return nil
}

// compareEngineJobs prints the median times of N jobs of each kind, and their ratio.
func (b *bench) compareEngineJobs(ctx context.Context, docker *client.Client, key string, measured, baseline engineJob) error {
	const warmUp = 2 // rounds that fill the mirror, the pre-warmed containers and the image caches
	n := envInt("N", 20)
	logf("running %d jobs with the grant %s and %d with %s, alternating", n, measured.grant, n, baseline.grant)

	var times [2][]float64
	for range warmUp + n {
		for i, job := range []engineJob{measured, baseline} {
			elapsed, err := b.timeEngineJob(ctx, docker, job)
			if err != nil {
				return err
			}
			times[i] = append(times[i], elapsed)
		}
	}

	took := percentile(times[0][warmUp:], 50)
	base := percentile(times[1][warmUp:], 50)
	printMetric(key+"_p50_ms", took)
	printMetric(key+"_baseline_p50_ms", base)
	printMetric(key+"_ratio", took/base)
	return nil
}

// timeEngineJob returns the milliseconds that the job takes. It then waits until the node is idle, with one pre-warmed
// container for jobs with an engine, and one for jobs without.
func (b *bench) timeEngineJob(ctx context.Context, docker *client.Client, job engineJob) (float64, error) {
	elapsed, err := b.runEngineJob(ctx, job)
	if err != nil {
		return 0, err
	}
	return milliseconds(elapsed), b.waitIdle(ctx, docker, 2)
}

// runEngineJob returns the time from acceptance until the job has passed.
func (b *bench) runEngineJob(ctx context.Context, job engineJob) (time.Duration, error) {
	if err := b.client.SetSetting(ctx, "", "capabilities", job.grant); err != nil {
		return 0, err
	}

	yml := fmt.Sprintf("image: %s\nresources: {cpu: 2, memory: 1Gi}\nlabels: {node: %s}\n%s\n",
		clientImage, b.cluster.Nodes[0].Name, job.pipeline)
	return b.timeCommit(ctx, "engine-"+rand.Text(), map[string]string{"narwhal.yml": yml})
}
