package history

import (
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// retry runs a retry of a build that pushed commit n to main.
func (c *testCluster) retry(original fsm.BuildID, n int) fsm.BuildID {
	c.t.Helper()
	add := push("acme/api", "main", n)
	add.Key, add.RetryOf = fmt.Sprint("retry-", c.state.Index()), original
	return c.run(add, passed)
}

func (c *testCluster) wantRetries(original fsm.BuildID, limit int, want ...fsm.BuildID) {
	c.t.Helper()
	v := c.view()
	b, _ := v.StateWith(original).Build(original)
	var got []fsm.BuildID
	for _, retry := range v.Retries(b, limit) {
		got = append(got, retry.ID)
	}
	check(c.t, v.Err())
	if !slices.Equal(got, want) {
		c.t.Errorf("retries of build %d = %v, want %v", original, got, want)
	}
}

// retriedBuilds runs builds 1 to 6. Builds 3 and 6 retry 2, build 4 retries 1, and build 5 retries 3.
func retriedBuilds(t *testing.T) (c *testCluster, checkRetries func()) {
	c = newTestCluster(t, 1)
	c.run(push("acme/api", "main", 1), failed)
	c.run(push("acme/api", "main", 2), failed)
	c.retry(2, 2)
	c.retry(1, 1)
	c.retry(3, 2)
	c.retry(2, 2)
	return c, func() {
		t.Helper()
		c.wantRetries(1, 10, 4)
		c.wantRetries(2, 10, 3, 6)
		c.wantRetries(2, 1, 3)
		c.wantRetries(3, 10, 5)
		c.wantRetries(4, 10)
	}
}

func TestRetriesAreUnchangedByArchiving(t *testing.T) {
	c, checkRetries := retriedBuilds(t)
	checkRetries()
	c.fill("acme/web", "main", 3)
	c.settle(c.archiver.Archive)
	c.wantArchived(6)
	checkRetries()
	c.seal(3, 10) // returns the build to the state; its copy in the segment is marked as deleted
	checkRetries()
	c.wantRetries(1, 10, 4, c.retry(1, 1))
}

// TestRetriesInSegmentWithoutIndex reads a segment in the format of release b1312b20.
func TestRetriesInSegmentWithoutIndex(t *testing.T) {
	c, checkRetries := retriedBuilds(t)
	var w Writer
	for id := fsm.BuildID(1); id <= 6; id++ {
		b, _ := c.state.Build(id)
		w.Add(c.state.Record(b))
	}
	w.index.Retries = nil
	file, archive := w.Finish(0)
	check(t, c.archiver.store(t.Context(), file, &archive.Segment))
	c.must(fsm.Command{ChangeHistory: &fsm.ChangeHistory{Archive: archive}})
	c.wantArchived(6)
	checkRetries()
}
