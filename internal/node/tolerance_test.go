package node_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestToleranceNeedsCopies stops a non-voter that holds logs. All voters are alive, but the next loss would destroy files.
func TestToleranceNeedsCopies(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 4, func(cfg *node.Config) { cfg.Storage.Repair.After = time.Hour })
	members, err := c.Client(t).Nodes(testnode.Context(t))
	must(t, err)
	id := members[slices.IndexFunc(members, func(m api.Node) bool { return m.Role != "voter" })].ID
	holder := c.Nodes[slices.IndexFunc(c.Nodes, func(n *testnode.Node) bool { return n.ID == id })]
	testnode.Await(t, "a log on the non-voter", func(context.Context) (bool, error) {
		runBuild(t, c.Client(t), artifactPipeline)
		return len(sealedLogs(t, holder))+len(archives(t, holder)) > 0, nil
	})
	await := func(tolerant bool) {
		t.Helper()
		testnode.Await(t, fmt.Sprint("tolerant to be ", tolerant), func(ctx context.Context) (bool, error) {
			s, err := c.Client(t).Status(ctx)
			claimed, single := strings.HasPrefix(s.Tolerance, "tolerates"), s.SingleCopyFiles > 0
			return claimed == tolerant && single != tolerant, fmt.Errorf("status %+v, error %w", s.Health, err)
		})
	}
	await(true)
	holder.Stop(t)
	await(false)
	holder.Start(t)
	await(true)
}

// TestSegmentGetsItsSecondCopy archives a build while the only other node, which is no voter, is down.
func TestSegmentGetsItsSecondCopy(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 2, func(cfg *node.Config) { cfg.Cluster.HistoryWindow = 1 })
	b := runBuild(t, c.Client(t), artifactPipeline)
	awaitSealedLogs(t, c, b.ID) // otherwise the first node must wait to take over the second one's logs
	second := c.Nodes[1]
	second.Stop(t)
	archiveBuild(t, c, b.ID)
	second.Start(t)
	testnode.Await(t, "the segment to be copied", func(context.Context) (bool, error) {
		files, err := filepath.Glob(filepath.Join(second.Config.DataDir, "history", "*.segment"))
		return len(files) > 0, err
	})
}
