package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestDiskFull fills a node's small private file system with an unrelated file. The node must evict a mirror that
// has long been unused. Because that is not enough, it must then stop accepting jobs and report why, until space is
// freed.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	needs.Root(t)
	dir := t.TempDir()
	if err := syscall.Mount("narwhal-test", dir, "tmpfs", 0, "size=256m"); err != nil {
		t.Fatalf("mount a tmpfs (requires root): %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	tc := cluster(t, testcluster.Options{
		Nodes: 1, Dir: filepath.Join(dir, "nodes"), Args: []string{"--disk-high", "80%", "--disk-low", "160Mi"},
	})
	n, r := tc.Nodes[0], repository(t)
	sha := commit(t, r, smallJob+"steps: [{command: 'true'}]\n")
	first := trigger(t, anyNode(t, tc), r, sha)
	wantStatus(t, awaitEnd(t, anyNode(t, tc), first.ID), fsm.Passed)
	must(t, n.Stop())
	metadataFiles, err := filepath.Glob(filepath.Join(n.Dir, "mirrors", "*", "narwhal.json"))
	must(t, err)
	if len(metadataFiles) != 1 {
		t.Fatalf("mirrors = %v, want one", metadataFiles)
	}
	old := time.Now().Add(-3 * time.Hour)
	must(t, os.Chtimes(metadataFiles[0], old, old))
	filler := filepath.Join(dir, "others")
	must(t, os.WriteFile(filler, make([]byte, 190<<20), 0o600)) // 87% of 256 MiB, with the node's reserve

	must(t, n.Start(deadline(t, waitTimeout)))
	await(t, "the mirror to be evicted", func(context.Context) (bool, error) {
		_, err := os.Stat(metadataFiles[0])
		return os.IsNotExist(err), err
	})
	const full = "disk is full; not accepting jobs until the low watermark is reached (160 MiB free)"
	await(t, "the node to log that its disk is full", func(context.Context) (bool, error) {
		return strings.Contains(n.Log(), full), fmt.Errorf("not logged yet")
	})
	settle(t, tc)
	c := anyNode(t, tc)
	created := trigger(t, c, r, sha)
	b := awaitBuild(t, c, created.ID, "the plan job exists", func(b api.Build) bool { return len(b.Jobs) == 1 })
	awaitDiskFullReason(t, c, b.Jobs[0].ID)

	await(t, "the node list to show the full disk", func(ctx context.Context) (bool, error) {
		nodes, err := c.Nodes(ctx)
		return len(nodes) == 1 && nodes[0].DiskFull, err
	})

	must(t, os.Remove(filler))
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	if log := n.Log(); strings.Count(log, full) != 1 || strings.Count(log, "disk has free space again") != 1 {
		t.Error("want one log message when the disk fills up and one when space is freed")
	}
}

// awaitDiskFullReason waits until the leader reports that the job is waiting because a disk is full.
func awaitDiskFullReason(t *testing.T, c *client.Client, job fsm.JobID) {
	t.Helper()
	await(t, "the leader to report why the job is waiting", func(ctx context.Context) (bool, error) {
		explanation, err := c.Why(ctx, job)
		if err != nil {
			return false, err
		}
		found := slices.ContainsFunc(explanation.Reasons,
			func(r fsm.Reason) bool { return r.Code == fsm.ReasonDisk && r.Message == "its disk is full" })
		return found, fmt.Errorf("%s: %+v", explanation.Status, explanation.Reasons)
	})
}
