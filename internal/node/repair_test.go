package node_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// artifactPipeline prints the line "hello" and creates one artifact.
const artifactPipeline = smallJobs + `
artifacts: {paths: [result]}
steps: [{command: "echo hello; echo an artifact > result"}]
`

// sealedLogs returns the paths of a node's sealed logs.
func sealedLogs(t *testing.T, n *testnode.Node) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.Config.DataDir, "logs", "*.log.zst"))
	must(t, err)
	return paths
}

// archives returns the paths of a node's artifact archives.
func archives(t *testing.T, n *testnode.Node) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.Config.DataDir, "blobs", strings.Repeat("[0-9a-f]", 64)))
	must(t, err)
	return paths
}

// TestLostReplicasAreRepaired loses a node that holds a build's artifacts, and checks that the logs and artifacts get two
// replicas again. It then corrupts one replica, which the scrub must replace.
func TestLostReplicasAreRepaired(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 5, func(cfg *node.Config) {
		cfg.Storage.Repair.After, cfg.Storage.Repair.ScrubInterval = time.Second, 500*time.Millisecond
	})
	b := runBuild(t, c.Client(t), artifactPipeline)
	wantStatus(t, b, fsm.Passed)
	waitTwoReplicas(t, c)

	lost := followerWithArchive(t, c) // the loss of a leader has its own tests
	lost.Stop(t)
	must(t, os.RemoveAll(filepath.Join(lost.Config.DataDir, "blobs")))
	must(t, os.RemoveAll(filepath.Join(lost.Config.DataDir, "logs")))
	waitTwoReplicas(t, c)
	wantReadableEverywhere(t, c, findJob(t, b, "build").ID)

	paths := archives(t, c.Leader(t))
	if len(paths) == 0 {
		paths = archives(t, followerWithArchive(t, c))
	}
	original := corrupt(t, paths[0])
	testnode.Await(t, "the corrupt replica to be repaired", func(context.Context) (bool, error) {
		return hasContent(paths[0], original)
	})
	wantReadableEverywhere(t, c, findJob(t, b, "build").ID)
}

// waitTwoReplicas waits until the running nodes have two replicas each of the archive, the job's log and the plan's log.
func waitTwoReplicas(t *testing.T, c *testnode.Cluster) {
	t.Helper()
	testnode.Await(t, "two replicas of each blob", func(context.Context) (bool, error) {
		var logCount, archiveCount int
		for _, n := range c.Running() {
			logCount += len(sealedLogs(t, n))
			archiveCount += len(archives(t, n))
		}
		return logCount >= 4 && archiveCount >= 2, fmt.Errorf("found %d logs and %d archives", logCount, archiveCount)
	})
}

func followerWithArchive(t *testing.T, c *testnode.Cluster) *testnode.Node {
	t.Helper()
	leader := c.Leader(t)
	for _, n := range c.Running() {
		if n != leader && len(archives(t, n)) > 0 {
			return n
		}
	}
	t.Fatal("no follower has the archive")
	return nil
}

// wantReadableEverywhere checks that each running node serves the log and the artifact list of an artifactPipeline job.
func wantReadableEverywhere(t *testing.T, c *testnode.Cluster, job fsm.JobID) {
	t.Helper()
	for _, n := range c.Running() {
		if !logHasLine(t, n.Client(t), job, "hello") {
			t.Errorf("%s: the log lacks the step's output", n.Config.Name)
		}
		list, err := n.Client(t).Artifacts(testnode.Context(t), job, 0)
		must(t, err)
		if len(list.Files) != 1 || list.Files[0].Path != "result" {
			t.Errorf("%s lists the artifacts %+v, want only result", n.Config.Name, list.Files)
		}
	}
}
