package doctor

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// fakeArchive has logs that list the nodes a and b as holders.
type fakeArchive struct {
	logs       int
	repairedTo fsm.NodeID // has all logs
	err        error
	visited    int
}

func (a *fakeArchive) VisitBlobs(_ context.Context, _ *fsm.State, match func([]fsm.NodeID) bool,
	visit func(fsm.BlobRef, fsm.Blob) bool,
) error {
	for holders := []fsm.NodeID{"a", "b"}; a.visited < a.logs && match(holders); a.visited++ {
		if !visit(fsm.BlobRef{Kind: fsm.BlobLog}, fsm.Blob{Digest: strconv.Itoa(a.visited), Holders: holders}) {
			break
		}
	}
	return nil
}

func (a *fakeArchive) HeldBlobs(_ context.Context, node fsm.NodeID, request api.HeldRequest) ([]string, error) {
	if node == a.repairedTo {
		return request.Digests, nil
	}
	return nil, a.err
}

func TestArchivedReplicas(t *testing.T) {
	c := newFakeCluster(t)
	c.apply(t, fsm.Command{ChangeHistory: &fsm.ChangeHistory{Compact: &fsm.MergeSegments{
		New: segmentOfOneBuild(t, c),
	}}})
	for _, tt := range []struct {
		archive fakeArchive
		alive   string
		want    string
	}{
		{fakeArchive{logs: 2}, "a b", "ok"},
		{fakeArchive{logs: 2}, "a c", "warning: 2 logs and artifacts of archived builds are on only one"},
		{fakeArchive{logs: 2, repairedTo: "a"}, "a c", "warning: 2 logs and artifacts of archived builds are on only one"},
		{fakeArchive{logs: 2, repairedTo: "c"}, "a c", "ok"},
		{fakeArchive{logs: 2}, "c", "warning: 2 logs and artifacts of archived builds are on no live"},
		{fakeArchive{logs: 2, err: errors.New("no route to host")}, "c", "warning: cannot check"},
		{fakeArchive{logs: 1_000_000}, "c",
			"warning: 4096 logs and artifacts of archived builds are on no live node; checked only the newest"},
	} {
		var status api.Status
		for id := range strings.FieldsSeq(tt.alive) {
			status.Members = append(status.Members, api.Member{ID: fsm.NodeID(id), Alive: true})
		}
		want(t, New(Config{Archive: &tt.archive}).checkArchived(t.Context(), c.state, status), "redundancy", tt.want)
		if tt.archive.visited > maxSuspects {
			t.Errorf("visited %d blobs", tt.archive.visited)
		}
	}
}

func segmentOfOneBuild(t *testing.T, c *fakeCluster) fsm.Segment {
	c.apply(t, fsm.Command{AddBuild: &fsm.AddBuild{Key: "1", Commit: fsm.Commit{Repo: "acme/api", SHA: "1"}}})
	return fsm.Segment{Digest: strings.Repeat("0", 64), Size: 1, Builds: 1, First: 1, Last: 1}
}
