package history

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// archivedCluster returns a cluster with builds 1 to 3 in one segment, and build 4 in the state.
func archivedCluster(t *testing.T) (*testCluster, *fsm.Segment) {
	c := newTestCluster(t, 1)
	c.fill("acme/api", "main", 4)
	c.seal(1, 10)
	c.settle(c.archiver.Archive)
	return c, c.state.Manifest().Segments[0]
}

func TestDamagedSegmentIsFetchedAgain(t *testing.T) {
	c, segment := archivedCluster(t)
	path := c.follower.path(segment.Digest)
	good, err := os.ReadFile(path)
	check(t, err)
	damaged := [][]byte{nil, good[:len(good)/2]}
	for at := 0; at < len(good); at += len(good) / 20 {
		damaged = append(damaged, bytes.Clone(good))
		damaged[len(damaged)-1][at] ^= 1
	}
	for _, file := range damaged {
		check(t, errors.Join(os.Remove(path), os.WriteFile(path, file, 0o600)))
		clear(c.follower.indexes)
		c.wantIDs(Query{Text: "fix bug", JobStatus: fsm.Passed}, 4, 3, 2, 1)
	}
}

func TestMissingSegmentFailsReadsUntilItIsMarkedLost(t *testing.T) {
	c, segment := archivedCluster(t)
	file, err := os.ReadFile(c.leader.path(segment.Digest))
	check(t, errors.Join(err, c.leader.files.Remove(segment.Digest), c.follower.files.Remove(segment.Digest)))
	missing := make(map[string]time.Time)
	check(t, c.archiver.MarkLost(t.Context(), missing))
	if v := c.view(); v.StateWith(1).BuildCount() != 1 || v.Err() == nil {
		t.Errorf("reading a missing segment returned %v, want an error", v.Err())
	}
	c.now = c.now.Add(lostAfter)
	check(t, c.archiver.MarkLost(t.Context(), missing))
	c.wantIDs(Query{}, 4)

	check(t, os.WriteFile(c.follower.path(segment.Digest), file, 0o600))
	check(t, c.leader.Load(t.Context(), c.state.Manifest()))
	check(t, c.archiver.MarkLost(t.Context(), missing))
	c.wantIDs(Query{}, 4, 3, 2, 1)
}

func TestOnlyUnusedFilesAreDeleted(t *testing.T) {
	c, used := archivedCluster(t)
	unused, _, err := c.follower.files.Put(t.Context(), bytes.NewReader([]byte("replaced")), 100)
	check(t, err)
	leaderErr := errors.New("no leader")
	syncer := Syncer{
		Store: c.follower, State: fsm.New, // its own state is behind
		Leader: func(context.Context) ([]string, error) { return []string{used.Digest}, leaderErr },
	}
	now := time.Now()
	review := func(wantUnused bool) {
		t.Helper()
		now = now.Add(unusedGrace)
		check(t, syncer.Review(t.Context(), now))
		if a, b := c.follower.files.Has(used.Digest), c.follower.files.Has(unused); !a || b != wantUnused {
			t.Fatalf("the used file exists: %v; the unused one: %v, want %v", a, b, wantUnused)
		}
	}
	review(true)
	review(true)
	leaderErr = nil
	review(true)
	review(false)
}

func TestBackupCarriesSegments(t *testing.T) {
	c, _ := archivedCluster(t)
	var backup bytes.Buffer
	_, err := c.state.WriteTo(&backup)
	check(t, errors.Join(err, c.leader.WriteBackup(t.Context(), &backup, c.state)))

	state, rest, err := fsm.RestorePrefix(bytes.NewReader(backup.Bytes()[:backup.Len()-1]))
	if check(t, err); VerifyBackup(rest, state) == nil {
		t.Error("a truncated backup passed verification")
	}
	backup.WriteString("more")
	state, rest, err = fsm.RestorePrefix(&backup)
	check(t, err)
	c.follower = openStore(t, nil)
	check(t, c.follower.RestoreBackup(t.Context(), rest, state))
	c.wantIDs(Query{}, 4, 3, 2, 1)
	if more, _ := io.ReadAll(rest); string(more) != "more" {
		t.Errorf("%q follows the segments, want \"more\"", more)
	}
}

func TestBlobsOfArchivedBuilds(t *testing.T) {
	c, _ := archivedCluster(t)
	count := func(f BlobFilter) (n int) {
		for ref, b := range c.view().Blobs(f) {
			if n++; ref != (fsm.BlobRef{Kind: fsm.BlobLog, Job: fsm.JobID{Build: 1, Seq: 1}, N: 1}) || b.Digest != "log-1" {
				t.Errorf("unexpected blob %+v of %+v", b, ref)
			}
		}
		return n
	}
	single := func(holders []fsm.NodeID) bool { return len(holders) < 2 }
	all, recent := count(BlobFilter{}), count(BlobFilter{Now: c.now, LogsSince: c.now})
	if underReplicated := count(BlobFilter{Holders: single}); all != 1 || recent != 0 || underReplicated != 0 {
		t.Errorf("%d blobs, %d recent and %d with one holder; want 1, 0 and 0", all, recent, underReplicated)
	}
}

func TestArchivedPushKeepsItsBases(t *testing.T) {
	c := newTestCluster(t, 1)
	add := push("acme/api", "main", 1)
	add.Commit.Bundle, add.Commit.BundleBases = "own", []fsm.Blob{{Digest: "base"}}
	id := c.run(add, passed)
	c.fill("other/repo", "main", 3)
	c.settle(c.archiver.Archive)
	c.wantArchived(id)
	var digests []string
	for _, b := range c.view().Blobs(BlobFilter{}) {
		digests = append(digests, b.Digest)
	}
	if !slices.Equal(digests, []string{"base", "own"}) {
		t.Errorf("the archive refers to %q, want the base and the build's own bundle", digests)
	}
}
