package e2e

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// testHeartbeat is the election timeout of test clusters. With a shorter timeout, a busy machine would cause
// elections that a test cannot tell from the elections it causes on purpose.
const testHeartbeat = 2 * time.Second

// stableFlags are the default flags of test clusters. With them, a node that is only waiting for a CPU is neither
// deposed nor declared lost.
var stableFlags = []string{"--heartbeat", testHeartbeat.String(), "--lost-after", "30s"}

// cluster starts a cluster for one test, with three nodes by default. If the test kills nothing
// and needs no flags, use sharedCluster.
func cluster(t *testing.T, opts testcluster.Options) *testcluster.Cluster {
	t.Helper()
	opts.Args = slices.Concat(stableFlags, opts.Args)
	return clusterWithDefaultTimeouts(t, opts)
}

// clusterWithDefaultTimeouts is cluster with the timeouts that users get.
func clusterWithDefaultTimeouts(t *testing.T, opts testcluster.Options) *testcluster.Cluster {
	t.Helper()
	if opts.Binary == "" {
		opts.Binary = binary
	}
	if opts.Dir == "" {
		opts.Dir = filepath.Join(t.TempDir(), "nodes")
	}
	opts.DrainedLeads = true // for withOnlyNode

	tc, err := testcluster.Start(deadline(t, waitTimeout), opts)
	must(t, err)
	t.Cleanup(func() {
		logNodesOnFailure(t, tc)
		if err := tc.Close(); err != nil {
			t.Error(err)
		}
	})
	return tc
}

// shared is the cluster that sharedCluster returns; nil until it is first needed.
var shared *testcluster.Cluster

// sharedCluster returns the cluster of the tests that kill nothing. Its first three nodes vote, and
// the fourth has no copy of the state. Followers apply the log late.
//
// The test must not call t.Parallel, so that it has the cluster to itself; its subtests may. It
// must tolerate the builds of earlier tests. Mark it "shared" in tiers.txt.
func sharedCluster(t *testing.T) *testcluster.Cluster {
	t.Helper()
	if shared == nil {
		ctx := deadline(t, waitTimeout)
		tc, err := testcluster.Start(ctx, testcluster.Options{
			Binary: binary, Dir: filepath.Join(scratch, "shared"), Args: stableFlags, ApplyDelay: followerDelay,
		})
		must(t, err)
		shared = tc
		_, err = tc.Add(ctx, "--no-voter")
		must(t, err)
		settle(t, tc)
	}
	t.Cleanup(func() {
		logNodesOnFailure(t, shared)
		revokeTokens(t, shared)
		for _, n := range shared.Nodes {
			if !n.Running() {
				t.Errorf("node %s of the shared cluster has stopped: %v", n.Name, n.Exit())
			}
		}
	})
	return shared
}

// revokeTokens frees the names of all tokens for the next test.
func revokeTokens(t *testing.T, tc *testcluster.Cluster) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout) // the test's context has ended
	defer cancel()
	c := anyNode(t, tc)
	tokens, err := c.Tokens(ctx)
	must(t, err)
	for _, token := range tokens {
		must(t, c.RevokeToken(ctx, token.Name))
	}
}

func closeSharedCluster() error {
	if shared == nil {
		return nil
	}
	return shared.Close()
}

func logNodesOnFailure(t *testing.T, tc *testcluster.Cluster) {
	if t.Failed() {
		var logs strings.Builder
		tc.WriteLogs(&logs)
		t.Log(logs.String())
	}
}
