package chaos

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// The limits of Config.Pool. A machine that has vanished counts towards the maximum for up to two minutes.
const (
	MinMachines = 2
	MaxMachines = 8
)

const poolLabels = "labels: {kind: pool}\n"

// rejectedCode is the exit code of a worker whose token is revoked.
const rejectedCode = 78

// machines returns the existing machines of the pool.
func (c Config) machines() []*testcluster.Worker {
	if c.Pool == nil {
		return nil
	}
	return c.Pool.Machines()
}

// isMachine reports whether a node is or was a machine of the pool.
func (c Config) isMachine(id fsm.NodeID) bool {
	return c.Pool != nil &&
		slices.ContainsFunc(c.Cluster.Workers(), func(w *testcluster.Worker) bool { return w.InPool && w.ID == id })
}

// vanishMachine deletes a machine. Replacing it is left to the pool.
func vanishMachine(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error { return nil }, t.pool.Vanish(t.worker)
}

// checkPool waits until the pool has its minimum of machines, and all of its machines work.
func (c *checker) checkPool(ctx context.Context) {
	if c.config.Pool == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()

	err := testcluster.Await(ctx, "the pool to recover", func(ctx context.Context) (bool, error) {
		workers, err := c.client.Workers(ctx)
		if err != nil {
			return false, err
		}

		machines := c.config.machines()
		for _, m := range machines {
			works := func(w api.Node) bool { return w.ID == m.ID && w.Alive && w.Paused == nil && !w.Drained }
			if !m.Running() || !slices.ContainsFunc(workers, works) {
				return false, fmt.Errorf("machine %s exists, but accepts no jobs", m.Name)
			}
		}
		return len(machines) >= MinMachines, fmt.Errorf("it has %d machines", len(machines))
	})
	if err != nil {
		c.report.addFinding(&c.report.Leftovers, "%s", err)
	}
}

// wasRetired reports whether an exit is that of a machine's worker, whose token the pool revokes before it destroys the
// machine.
func (c *checker) wasRetired(id fsm.NodeID, exit error) bool {
	status, ok := errors.AsType[*exec.ExitError](exit)
	return ok && status.ExitCode() == rejectedCode && c.config.isMachine(id)
}
