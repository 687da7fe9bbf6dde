package node_test

import (
	"context"
	"math"
	"testing"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/runner"
)

func TestWitnessReportsFullDisk(t *testing.T) {
	t.Parallel()
	c := testnode.Start(t, 1, func(cfg *node.Config) {
		cfg.Cluster.Role, cfg.Storage.Watermarks.High = cluster.RoleVoterOnly, runner.Watermark{Free: math.MaxInt64}
	})
	testnode.Await(t, "a full disk in the status", func(ctx context.Context) (bool, error) {
		status, err := c.Client(t).Status(ctx)
		return err == nil && status.Members[0].Full, err
	})
}
