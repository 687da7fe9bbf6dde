package node

import (
	"context"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/worker"
)

// checkHost returns an error if the node should run jobs but cannot. It also collects the executor's warnings.
func (n *node) checkHost(ctx context.Context) (err error) {
	if !n.cfg.runsJobs() {
		return nil
	}
	n.engineWarnings, err = worker.CheckHost(ctx, &n.cfg.Worker.Executor, n.cfg.DataDir, n.log)
	return err
}

// reportEngineWarnings logs the executor's warnings and gossips them for `narwhal status`.
func (n *node) reportEngineWarnings() {
	if n.engineWarnings == 0 {
		return
	}
	for _, text := range n.engineWarnings.Texts() {
		n.log.Warn(text)
	}
	n.load.update(func(l *cluster.Load) { l.EngineWarnings = uint32(n.engineWarnings) })
}
