package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// rerun measures the time from the failure of a follower until its container job starts on another node, with the
// default timeouts. It takes the median of ROUNDS for each of two failures. It requires root.
//
// A failed host answers no packets, so the leader waits for --lost-after. If only narwhal is killed, the host refuses
// connections and the container keeps running, so the leader waits for --restart-within.
func rerun(ctx context.Context, b *bench) (err error) {
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	network, err := testcluster.NewNetwork(ctx, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, network.Close()) }()
	b.cluster, err = testcluster.Start(ctx, testcluster.Options{
		DrainedLeads: true,
		Binary:       b.binary(), Dir: filepath.Join(b.dir, "nodes"), Executor: "docker", Network: network,
		Args: []string{"--job-firewall=false"}, // the containers are outside the nodes' network namespaces
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.cluster.Close()) }()
	for _, failure := range []struct {
		key       string
		hostFails bool
	}{{"host_failed_p50_s", true}, {"killed_p50_s", false}} {
		var seconds []float64
		for round := range envInt("ROUNDS", 1) {
			logf("measuring %s, round %d", failure.key, round+1)
			took, err := b.timeRerun(ctx, fmt.Sprint(failure.key, round), failure.hostFails)
			if err != nil {
				return err
			}
			seconds = append(seconds, took.Seconds())
		}
		printMetric(failure.key, percentile(seconds, 50))
	}
	return nil
}

// timeRerun kills a follower that runs a job, and returns the time until the job's second attempt starts. It then
// restarts the node.
func (b *bench) timeRerun(ctx context.Context, key string, hostFails bool) (took time.Duration, err error) {
	job, victim, err := b.startOnFollower(ctx, key)
	if err != nil {
		return 0, err
	}
	if hostFails {
		if err := b.cluster.Isolate(ctx, victim); err != nil {
			return 0, err
		}
	}
	failed := time.Now()
	if err := victim.Kill(); err != nil {
		return 0, err
	}
	defer func() { // also after an error, because only a running node removes its containers
		ctx := context.WithoutCancel(ctx)
		err = errors.Join(err, b.cluster.Heal(ctx), victim.Start(ctx), b.cluster.WaitReady(ctx))
	}()
	if b.client, err = b.cluster.Client(); err != nil {
		return 0, err
	}
	done, err := b.waitPassed(ctx, job.Build)
	if err != nil {
		return 0, err
	}
	_, attempt, err := lastAttempt(done)
	if err == nil && attempt.N != 2 {
		err = fmt.Errorf("job %s passed in attempt %d, want 2", job, attempt.N)
	}
	return attempt.StartedAt.Sub(failed), err
}

// startOnFollower starts a job whose first attempt does not end, and returns when it runs on a follower.
func (b *bench) startOnFollower(ctx context.Context, key string) (fsm.JobID, *testcluster.Node, error) {
	leader, err := b.cluster.Leader(ctx)
	if err != nil {
		return fsm.JobID{}, nil, err
	}
	if b.client, err = leader.Client(); err != nil {
		return fsm.JobID{}, nil, err
	}
	if _, err := b.client.Drain(ctx, string(leader.ID)); err != nil {
		return fsm.JobID{}, nil, err
	}
	sha, err := b.repo.Commit(key, map[string]string{
		"narwhal.yml": containerHeader + "steps: [{command: 'echo ready; [ $NARWHAL_ATTEMPT != 1 ] || sleep 600'}]\n",
	})
	if err != nil {
		return fsm.JobID{}, nil, err
	}
	build, err := b.trigger(ctx, sha, key)
	if err != nil {
		return fsm.JobID{}, nil, err
	}
	id := fsm.JobID{Build: build.ID, Seq: 1}
	if err := b.waitLine(ctx, build.ID, id, "ready"); err != nil {
		return fsm.JobID{}, nil, err
	}
	job, err := b.client.Job(ctx, id)
	if err != nil {
		return fsm.JobID{}, nil, err
	}
	i := slices.IndexFunc(b.cluster.Nodes, func(n *testcluster.Node) bool { return n.ID == job.Node })
	if i < 0 {
		return fsm.JobID{}, nil, fmt.Errorf("job %s is no longer running", id)
	}
	return id, b.cluster.Nodes[i], nil
}
