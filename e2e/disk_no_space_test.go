package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// fillDisk uses up all free space on the file system of dir, until free is called.
func fillDisk(t *testing.T, dir string) (free func()) {
	t.Helper()
	path := filepath.Join(dir, "others")
	f, err := os.Create(path)
	must(t, err)
	defer func() { must(t, f.Close()) }()
	for size := 1 << 20; size > 0; size /= 2 {
		for {
			if _, err = f.Write(make([]byte, size)); err != nil {
				break
			}
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
	}
	return func() { must(t, os.Remove(path)) }
}

// TestVoterOutOfSpace fills a voter's disk to the last byte, first as a follower and then as the leader. The other
// nodes must keep working. The voter must report the full disk, be able to restart, and accept jobs again once space
// is freed.
func TestVoterOutOfSpace(t *testing.T) {
	t.Parallel()
	needs.Root(t)
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	n := tc.Nodes[0]
	disk := t.TempDir()
	if err := syscall.Mount("narwhal-test", disk, "tmpfs", 0, "size=128m"); err != nil {
		t.Fatalf("mount a tmpfs (requires root): %v", err)
	}
	t.Cleanup(func() {
		must(t, n.Crash())
		must(t, syscall.Unmount(disk, 0))
	})
	must(t, n.Stop())
	must(t, os.CopyFS(filepath.Join(disk, "node"), os.DirFS(n.Dir)))
	must(t, os.RemoveAll(n.Dir))
	must(t, os.Symlink(filepath.Join(disk, "node"), n.Dir))
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	t.Run("follower", func(t *testing.T) {
		for leader(t, tc) == n { // a busy machine may have caused an election
			must(t, n.Stop())
			must(t, n.Start(deadline(t, waitTimeout)))
			settle(t, tc)
		}
		outOfSpace(t, tc, n, disk)
	})
	t.Run("leader", func(t *testing.T) {
		for leaderNode := leader(t, tc); leaderNode != n; leaderNode = leader(t, tc) {
			must(t, leaderNode.Stop())
			must(t, leaderNode.Start(deadline(t, waitTimeout)))
			settle(t, tc)
		}
		outOfSpace(t, tc, n, disk)
	})
}

func outOfSpace(t *testing.T, tc *testcluster.Cluster, n *testcluster.Node, disk string) {
	await(t, "the node to reserve space for its next start", func(context.Context) (bool, error) {
		info, err := os.Stat(filepath.Join(n.Dir, "ballast"))
		return err == nil && info.Size() == 8<<20, err
	})
	free := fillDisk(t, disk)
	c := anyNode(t, tc)
	await(t, "the node to report its full disk", func(ctx context.Context) (bool, error) {
		nodes, err := c.Nodes(ctx)
		at := slices.IndexFunc(nodes, func(m api.Node) bool { return m.ID == n.ID })
		return err == nil && at >= 0 && nodes[at].DiskFull, err
	})
	// The node list learns of the full disk from gossip. A job pinned to the node shows that the scheduler also
	// knows of it.
	r := repository(t)
	pinned := trigger(t, c, r, commit(t, r, smallJob+"labels: {node: "+n.Name+"}\nsteps: [{command: 'true'}]\n"))
	b := awaitBuild(t, c, pinned.ID, "the job exists", func(b api.Build) bool { return len(b.Jobs) == 2 })
	awaitDiskFullReason(t, c, b.Jobs[1].ID)
	for range 10 {
		passesElsewhere(t, c, n)
	}
	wantAgreement(t, tc) // the space reserved for the Raft log is enough
	if !n.Running() {
		t.Fatalf("the node exited: %v", n.Exit())
	}
	for range 2 {
		must(t, n.Crash())
		free = fillDisk(t, disk) // also the space that the last start freed
		must(t, n.Start(deadline(t, waitTimeout)))
		wantAgreement(t, tc)
	}
	free()
	wantStatus(t, awaitEnd(t, c, pinned.ID), fsm.Passed) // the node accepts jobs again
	settle(t, tc)
	wantAgreement(t, tc)
}

// passesElsewhere checks that a new build passes without using n.
func passesElsewhere(t *testing.T, c *client.Client, n *testcluster.Node) {
	t.Helper()
	r := repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: 'true'}]\n")).ID)
	wantStatus(t, b, fsm.Passed)
	for _, j := range b.Jobs {
		for _, a := range j.Attempts {
			if a.Node == n.ID {
				t.Errorf("job %s was placed on the node with the full disk: %s", j.ID, summarize(b))
			}
		}
	}
}

// wantAgreement waits until all voters have the same state.
func wantAgreement(t *testing.T, tc *testcluster.Cluster) {
	t.Helper()
	different, err := tc.Diverged(deadline(t, waitTimeout))
	must(t, err)
	if different > 0 {
		t.Errorf("%d voters have a different state from the leader", different)
	}
}
