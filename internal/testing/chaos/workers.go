package chaos

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// workerCount is the number of workers beside the nodes. They have the label that workerLabels selects.
const (
	workerCount  = 2
	workerLabels = "labels: {kind: worker}\n"
)

// hasWorkers reports whether the run has workers. With Services, their firewall would be in the wrong network namespace.
func (c Config) hasWorkers() bool { return c.Services == nil }

// fleet is the workers of a run. Only the loop of workerFaults uses it after the start.
type fleet struct {
	cluster *testcluster.Cluster
	urls    []string // of all nodes
	token   string
	started int
	current [workerCount]*testcluster.Worker
}

func startFleet(ctx context.Context, cluster *testcluster.Cluster) (*fleet, error) {
	admin, err := cluster.Client()
	if err != nil {
		return nil, err
	}
	token, err := admin.CreateWorkerToken(ctx, api.NewWorkerToken{
		Name: "chaos", Trust: []fsm.TrustLevel{fsm.TrustRepository}, Labels: map[string]string{"kind": "worker"},
	}, client.NewKey())
	if err != nil {
		return nil, err
	}
	var urls []string
	for _, n := range cluster.Nodes {
		urls = append(urls, n.API)
	}
	f := &fleet{cluster: cluster, urls: urls, token: token.Secret}
	for slot := range f.current {
		err = errors.Join(err, f.replace(ctx, slot))
	}
	return f, err
}

// replace starts a new worker in a slot. It does not wait for the cluster, which may be down. Each worker gets the
// URL of one node, in turn, so every node must accept the first token and name the others.
func (f *fleet) replace(ctx context.Context, slot int) (err error) {
	url := f.urls[f.started%len(f.urls)]
	f.started++

	if f.current[slot], err = f.cluster.NewWorker(url, f.token); err != nil {
		return err
	}
	return f.current[slot].Start(ctx)
}

// vanish deletes a worker's machine. Undoing the fault creates another.
func vanish(_ context.Context, t target) (func(context.Context) error, error) {
	return func(ctx context.Context) error { return t.fleet.replace(ctx, t.slot) }, t.worker.Vanish()
}

// terminateWorker sends SIGTERM, on which a worker returns its jobs to the queue.
func terminateWorker(_ context.Context, t target) (func(context.Context) error, error) {
	return t.worker.Start, t.worker.Stop()
}
