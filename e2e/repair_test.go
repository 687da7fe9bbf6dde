package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestRepairAfterCrash crashes a follower that holds a build's artifacts, and deletes its files. The logs and the
// artifacts must get two replicas again, and stay readable on every other node.
func TestRepairAfterCrash(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 5, Args: append([]string{"--repair-after", "1s"}, fastFlags...)})
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, smallJob+`
artifacts: {paths: [result]}
steps: [{command: "echo hello; echo done > result"}]
`))
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	awaitTwoReplicas(t, tc)

	current := leader(t, tc)
	i := slices.IndexFunc(tc.Nodes, func(n *testcluster.Node) bool {
		return n != current && countFiles(t, n, archivePattern) > 0
	})
	if i < 0 {
		t.Fatal("no follower has the archive")
	}
	lost := tc.Nodes[i]
	must(t, lost.Crash())
	must(t, os.RemoveAll(filepath.Join(lost.Dir, "blobs")))
	must(t, os.RemoveAll(filepath.Join(lost.Dir, "logs")))
	awaitTwoReplicas(t, tc)

	id := fsm.JobID{Build: created.ID, Seq: 1}
	for _, n := range tc.Nodes {
		if n == lost {
			continue
		}
		if text := logText(t, nodeClient(t, n), id); !strings.Contains(text, "hello") {
			t.Errorf("%s: the log lacks the step's output: %q", n.Name, text)
		}
		list, err := nodeClient(t, n).Artifacts(deadline(t, waitTimeout), id, 0)
		must(t, err)
		if len(list.Files) != 1 || list.Files[0].Path != "result" {
			t.Errorf("%s lists the artifacts %+v, want only result", n.Name, list.Files)
		}
	}
}

// archivePattern matches the archives in a data directory.
var archivePattern = "blobs/" + strings.Repeat("[0-9a-f]", 64)

func countFiles(t *testing.T, n *testcluster.Node, pattern string) int {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.Dir, pattern))
	must(t, err)
	return len(paths)
}

// awaitTwoReplicas waits until the nodes have two replicas each of one archive, the job's log and the plan's log.
func awaitTwoReplicas(t *testing.T, tc *testcluster.Cluster) {
	t.Helper()
	await(t, "two replicas of each blob", func(context.Context) (bool, error) {
		var logs, archives int
		for _, n := range tc.Nodes {
			logs += countFiles(t, n, "logs/*.log.zst")
			archives += countFiles(t, n, archivePattern)
		}
		return logs >= 4 && archives >= 2, fmt.Errorf("found %d logs and %d archives", logs, archives)
	})
}
