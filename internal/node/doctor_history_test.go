package node_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestHealthChecksCoverArchivedBuilds stops a holder of an archived build's artifact, and prevents its repair.
func TestHealthChecksCoverArchivedBuilds(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 3, func(cfg *node.Config) {
		cfg.Cluster.HistoryWindow, cfg.Storage.Repair.After = 1, time.Hour
	})
	b := runBuild(t, c.Client(t), artifactPipeline)
	waitTwoReplicas(t, c)
	archiveBuild(t, c, b.ID)
	awaitFinding := func(want api.CheckResult) {
		t.Helper()
		testnode.Await(t, "a finding about archived builds", func(ctx context.Context) (bool, error) {
			checks, err := c.Running()[0].Client(t).HealthChecks(ctx)
			return slices.ContainsFunc(checks.Findings, func(f api.Finding) bool {
				return f.Result == want && strings.Contains(f.Message, "of archived builds")
			}), fmt.Errorf("findings %+v, error %w", checks.Findings, err)
		})
	}
	awaitFinding(api.CheckOK)
	c.Nodes[slices.IndexFunc(c.Nodes, func(n *testnode.Node) bool { return len(archives(t, n)) > 0 })].Stop(t)
	awaitFinding(api.CheckWarning)
}
