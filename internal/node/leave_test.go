package node_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// buildOn runs artifactPipeline on the given node, and returns its job, whose log may not be sealed yet.
func buildOn(t *testing.T, c *testnode.Cluster, n *testnode.Node) api.Job {
	t.Helper()
	b := runBuild(t, c.Client(t), "labels: {node: "+n.Config.Name+"}\n"+artifactPipeline)
	wantStatus(t, b, fsm.Passed)
	return findJob(t, b, "build")
}

// TestHoldersLeaveTogether makes both holders of a job's artifacts leave at the same time.
func TestHoldersLeaveTogether(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	for name, bucket := range map[string]string{"nodes": "", "bucket": "file://" + t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := testnode.Start(t, 3, func(cfg *node.Config) { cfg.Storage.Bucket.URL = bucket })
			job := buildOn(t, c, c.Nodes[1])
			holders := job.Attempts[0].Artifacts.Archive.Holders
			i := slices.IndexFunc(c.Nodes, func(n *testnode.Node) bool { return !slices.Contains(holders, n.ID) })
			staying, leaving := c.Nodes[i], slices.Delete(slices.Clone(c.Nodes), i, i+1)
			var wg sync.WaitGroup
			for _, n := range leaving {
				client := n.Client(t)
				wg.Go(func() {
					if _, err := client.Leave(testnode.Context(t)); err != nil {
						t.Errorf("%s: %v", n.Config.Name, err)
					}
				})
			}
			wg.Wait()
			for _, n := range leaving {
				n.Stop(t)
			}
			wantReadableEverywhere(t, c, job.ID)
			job, err := staying.Client(t).Job(testnode.Context(t), job.ID)
			must(t, err)
			holders = job.Attempts[0].Artifacts.Archive.Holders
			if len(holders) != 1 || holders[0] != staying.ID && !holders[0].IsBucket() {
				t.Errorf("the state lists the holders %v, want only %s or the bucket", holders, staying.ID)
			}
		})
	}
}

// TestLeaveWithArchivedBuild removes both holders of an archived build's artifacts, to which the state no longer refers.
// The first leaves, and the second dies.
func TestLeaveWithArchivedBuild(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 4, func(cfg *node.Config) { cfg.Cluster.HistoryWindow = 1 })
	job := buildOn(t, c, c.Nodes[1])
	waitTwoReplicas(t, c)
	archiveBuild(t, c, job.ID.Build)
	holders := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *testnode.Node) bool { return len(archives(t, n)) == 0 })
	_, err := holders[0].Client(t).Leave(testnode.Context(t))
	must(t, err)
	holders[0].Stop(t)
	c.WaitReady(t)
	holders[1].Stop(t)
	var preview api.NodeRemoval
	testnode.Await(t, "the node to count as dead", func(ctx context.Context) (bool, error) {
		preview, err = c.Client(t).PreviewNodeRemoval(ctx, holders[1].Config.Name)
		return err == nil, err
	})
	if preview.Lost > 0 || preview.Repaired == 0 || preview.Partial {
		t.Errorf("want every file of the dead node to have another copy, got %+v", preview)
	}
	wantReadableEverywhere(t, c, job.ID)
}

// TestLeaveWithoutRoom checks that a node stays if the only other node has no room for its artifacts, unless it is forced.
func TestLeaveWithoutRoom(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 2, nil)
	full, n := c.Nodes[0], c.Nodes[1]
	buildOn(t, c, n)
	c.Stop(t)
	removeFiles(t, archives(t, full))
	full.Config.Storage.ArchiveBudget = 1
	c.Restart(t)
	testnode.Await(t, "the nodes to see each other", func(ctx context.Context) (bool, error) {
		status, err := n.Client(t).Status(ctx)
		return err == nil && status.AliveVoters == 1, err
	})

	_, err := n.Client(t).Leave(testnode.Context(t))
	if p := (*api.Problem)(nil); !errors.As(err, &p) || p.Status != http.StatusConflict || !strings.Contains(p.Detail, "room") {
		t.Fatalf("Leave returned %v, want a conflict about room", err)
	}
	nodes, err := full.Client(t).Nodes(testnode.Context(t))
	must(t, err)
	if slices.ContainsFunc(nodes, func(m api.Node) bool { return m.Drained || !m.Alive }) {
		t.Errorf("after the refusal, a node accepts no jobs: %+v", nodes)
	}
	if _, lost, err := n.Client(t).ForceLeave(testnode.Context(t)); err != nil || lost != 1 {
		t.Errorf("ForceLeave lost %d files with error %v, want 1 file", lost, err)
	}
}

// TestRemovedNodeIsRepaired removes a dead voter, and checks that its files get a second copy without the usual delay.
func TestRemovedNodeIsRepaired(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	c := testnode.Start(t, 3, nil)
	dead := c.Nodes[2]
	job := buildOn(t, c, dead)
	dead.Stop(t)
	testnode.Await(t, "the node to count as dead", func(ctx context.Context) (bool, error) {
		_, err := c.Client(t).PreviewNodeRemoval(ctx, dead.Config.Name)
		return err == nil, err
	})
	if _, err := c.Nodes[1].Client(t).Leave(testnode.Context(t)); err == nil {
		t.Fatal("a voter left although another voter was dead")
	}
	_, err := c.Client(t).RemoveNode(testnode.Context(t), dead.Config.Name)
	must(t, err)
	testnode.Await(t, "two live holders", func(ctx context.Context) (bool, error) {
		j, err := c.Client(t).Job(ctx, job.ID)
		if err != nil {
			return false, err
		}
		holders := j.Attempts[0].Artifacts.Archive.Holders
		return len(holders) == 2 && !slices.Contains(holders, dead.ID), fmt.Errorf("holders %v", holders)
	})
}

func removeFiles(t *testing.T, paths []string) {
	t.Helper()
	for _, path := range paths {
		must(t, os.Remove(path))
	}
}
