package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
)

// serviceNames lists the services of the job that serviceJobs measures.
var serviceNames = []string{"db", "cache"}

// serviceJobs compares SERVICE_JOBS one-step jobs that have two services, from acceptance until they have passed, with
// the same containers and network through the Docker API. The runs alternate.
func (b *bench) serviceJobs(ctx context.Context, docker *client.Client) error {
	n := envInt("SERVICE_JOBS", 15)
	logf("running %d jobs with services, and the same containers through the engine, alternating", n)
	yml := b.onFirstNode() + "steps: [{command: 'true'}]\nservices:\n"
	for _, name := range serviceNames {
		yml += fmt.Sprintf("  - {name: %s, image: %s, command: [sleep, '600']}\n", name, image)
	}
	var bare, jobs []float64
	for i := range n {
		start := time.Now()
		if err := bareServices(ctx, docker); err != nil {
			return err
		}
		bare = append(bare, milliseconds(time.Since(start)))
		elapsed, err := b.timeCommit(ctx, fmt.Sprintf("services-%d", i), map[string]string{"narwhal.yml": yml})
		if err != nil {
			return err
		}
		jobs = append(jobs, milliseconds(elapsed))
		if err := b.waitSettled(ctx, docker); err != nil {
			return err
		}
	}
	printMetric("service_bare_p50_ms", percentile(bare, 50))
	printMetric("service_p50_ms", percentile(jobs, 50))
	printMetric("service_ratio", percentile(jobs, 50)/percentile(bare, 50))
	return nil
}

// bareServices creates a network, starts the services in it, runs a container, and removes them all. Like a script, it
// makes one call after another.
func bareServices(ctx context.Context, docker *client.Client) (err error) {
	name, cleanup := fmt.Sprintf("narwhal-bench-%d", os.Getpid()), context.WithoutCancel(ctx)
	if _, err := docker.NetworkCreate(ctx, name, client.NetworkCreateOptions{Driver: "bridge"}); err != nil {
		return err
	}
	defer func() {
		_, removeErr := docker.NetworkRemove(cleanup, name, client.NetworkRemoveOptions{})
		err = errors.Join(err, removeErr)
	}()
	host := &container.HostConfig{NetworkMode: container.NetworkMode(name)}
	for _, service := range serviceNames {
		config := &container.Config{Image: image, Cmd: []string{"sleep", "600"}}
		aliases := &network.NetworkingConfig{
			EndpointsConfig: map[string]*network.EndpointSettings{name: {Aliases: []string{service}}},
		}
		created, createErr := docker.ContainerCreate(ctx, client.ContainerCreateOptions{
			Config:           config,
			HostConfig:       host,
			NetworkingConfig: aliases,
		})
		if createErr != nil {
			return createErr
		}
		defer func() {
			_, removeErr := docker.ContainerRemove(cleanup, created.ID, client.ContainerRemoveOptions{Force: true})
			err = errors.Join(err, removeErr)
		}()
		if _, err := docker.ContainerStart(ctx, created.ID, client.ContainerStartOptions{}); err != nil {
			return err
		}
	}
	_, err = bareContainer(ctx, docker, host)
	return err
}
