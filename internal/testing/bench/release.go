package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// againstRelease compares small Docker jobs of this tree with those of the tree in the directory RELEASE. Both run on
// the machine at once and alternate, because its speed can drift by more between two runs than a change costs.
func againstRelease(ctx context.Context, top *bench) error {
	release := os.Getenv("RELEASE")
	if release == "" {
		return errors.New("set RELEASE to a checkout of the release to compare with")
	}

	var pair [2]*bench
	for i, module := range []string{release, "."} {
		pair[i] = &bench{dir: filepath.Join(top.dir, fmt.Sprint(i))}
		logf("building narwhal in %s", module)
		if err := testcluster.Build(ctx, module, pair[i].binary()); err != nil {
			return err
		}
	}

	if err := comparePair(ctx, pair, "job", (*bench).tenSteps); err != nil {
		return err
	}
	return comparePair(ctx, pair, "workflow", (*bench).tenWorkflowSteps)
}

// comparePair starts a cluster of the release and one of this tree, and times builds of a project on both.
func comparePair(ctx context.Context, pair [2]*bench, name string, project func(*bench) map[string]string) (err error) {
	for _, b := range pair {
		stop, startErr := b.start(ctx, name, "docker", nil)
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, stop()) }()

		if b.repo, err = testcluster.NewRepository(filepath.Join(b.dir, name+"-repository"), "bench/"+name); err != nil {
			return err
		}
		if err := b.enableWorkflows(ctx); err != nil {
			return err
		}
	}

	took, err := timeInTurn(ctx, pair, [2]map[string]string{project(pair[0]), project(pair[1])})
	if err != nil {
		return err
	}
	printMetric("release_"+name+"_p50_ms", took[0])
	printMetric(name+"_p50_ms", took[1])
	printMetric(name+"_ratio", took[1]/took[0])
	return nil
}

// timeInTurn builds N commits on each cluster in turn, and returns the median milliseconds from acceptance until a build
// has passed. Each build waits until the previous one's warm container is replaced.
func timeInTurn(ctx context.Context, pair [2]*bench, files [2]map[string]string) (medians [2]float64, err error) {
	const unmeasured = 2 // the first rounds create mirrors, connections and networks
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return medians, err
	}
	defer func() { _ = docker.Close() }()

	for i, b := range pair {
		if err := b.planOnFirstNode(ctx, files[i]); err != nil {
			return medians, err
		}
	}

	n := envInt("N", 40)
	logf("running %d jobs on each cluster, alternating", n)
	var took [2][]float64
	for round := range n + unmeasured {
		for i, b := range pair {
			elapsed, err := b.timeCommit(ctx, fmt.Sprintf("steps-%d", round), files[i])
			if err != nil {
				return medians, err
			}
			took[i] = append(took[i], milliseconds(elapsed))

			if err := b.waitIdle(ctx, docker, 1); err != nil {
				return medians, err
			}
		}
	}

	for i := range took {
		medians[i] = percentile(took[i][unmeasured:], 50)
	}
	return medians, nil
}

// planOnFirstNode builds a commit while the other nodes are drained. The node that has planned a push also plans the next.
// Otherwise chance would decide, for a whole run, whether a cluster's jobs must fetch their commit from another node.
func (b *bench) planOnFirstNode(ctx context.Context, files map[string]string) error {
	others := b.cluster.Nodes[1:]
	for _, n := range others {
		if _, err := b.client.Drain(ctx, n.Name); err != nil {
			return err
		}
	}

	if _, err := b.buildFiles(ctx, "first", files); err != nil {
		return err
	}

	for _, n := range others {
		if _, err := b.client.Resume(ctx, n.Name); err != nil {
			return err
		}
	}
	return nil
}
