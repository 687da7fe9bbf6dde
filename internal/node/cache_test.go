package node_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// cacheJob returns a job that runs on node n and has the file "f" as a cache.
func cacheJob(name string, n *testnode.Node, key, needs, command string) string {
	return fmt.Sprintf("  %s: {labels: {node: %s}, needs: [%s], cache: [{key: %s, paths: [f]}], steps: [{command: %q}]}\n",
		name, n.Config.Name, needs, key, command)
}

// TestCacheOfDependency restores a cache on another node as soon as its job has passed. It then stops the node that
// saved the caches, and restores one from its second copy.
func TestCacheOfDependency(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 3, nil)
	leader := c.Leader(t)
	followers := slices.DeleteFunc(c.Running(), func(n *testnode.Node) bool { return n == leader })
	saver := followers[0]
	repo, err := localcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), "acme/api")
	must(t, err)
	wantPassed := func(jobs ...string) {
		t.Helper()
		sha := commit(t, repo, smallJobs+"jobs:\n"+strings.Join(jobs, ""))
		request := api.NewBuild{Repo: repo.Name, CloneURL: repo.URL(), SHA: sha, Ref: "refs/heads/main"}
		b, err := leader.Client(t).CreateBuild(testnode.Context(t), request, client.NewKey())
		must(t, err)
		wantStatus(t, waitBuild(t, leader.Client(t), b.ID), fsm.Passed)
	}
	wantPassed(cacheJob("a", saver, "a", "", "echo a > f"), cacheJob("b", saver, "b", "", "echo b > f"),
		cacheJob("restore", leader, "a", "a", "grep a f"))
	testnode.Await(t, "second copies", func(context.Context) (bool, error) {
		names := make(map[string]bool)
		for _, path := range append(archives(t, leader), archives(t, followers[1])...) {
			names[filepath.Base(path)] = true
		}
		return len(names) == 2, fmt.Errorf("found %v", names)
	})
	saver.Stop(t)
	if log := saver.Log(); strings.Contains(log, "cannot replicate a cache") {
		t.Errorf("an upload failed:\n%s", log)
	}
	wantPassed(cacheJob("restore", leader, "b", "", "grep b f"))
}
