package history

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// mixedHistory runs varied builds. It returns the cluster after archiving, recalling and compacting them, and the
// state that had them all.
func mixedHistory(t *testing.T) (*testCluster, *View) {
	c, random := newTestCluster(t, 12), rand.New(rand.NewPCG(1, 2))
	for n := range 150 {
		add := push(fmt.Sprintf("acme/r%d", random.IntN(4)), fmt.Sprintf("b%d", random.IntN(3)), n)
		if n%7 == 0 {
			add.Key, add.Commit.Event = fmt.Sprint("manual-", n), fsm.EventManual
		}
		if n%40 == 5 {
			c.must(fsm.Command{AddBuild: add}) // stays queued
			continue
		}
		c.seal(c.run(add, []fsm.Outcome{passed, passed, failed}[random.IntN(3)]), 10)
	}
	whole := c.follower.View(t.Context(), c.state)
	for _, window := range []int{110, 80, 60, 40, 30, 20, 10, 1} { // makes many small segments
		c.archiver.cfg.Window = window
		c.settle(c.archiver.Archive)
	}
	for id := fsm.BuildID(1); id < 110; id += 4 { // makes the ranges of segments overlap
		c.seal(id, 10)
		c.settle(c.archiver.Archive)
	}
	c.seal(3, 10)
	return c, whole
}

func TestQueriesAreUnchangedByArchiving(t *testing.T) {
	c, whole := mixedHistory(t)
	queries := []Query{
		{}, {Before: 77}, {Before: 100, After: 20}, {Repo: "acme/r1"}, {Repo: "acme/none"}, {Ref: "refs/heads/b2"},
		{Repo: "acme/r2", Ref: "refs/heads/b0", Before: 120}, {Status: fsm.Failed}, {Status: fsm.Queued},
		{Event: fsm.EventManual}, {Author: "THOR 2"}, {Text: "bug 1"}, {Text: "g 7"}, {Text: "7"}, {Text: "author 1"},
		{Text: "1\x00fix"}, {Text: strings.ToUpper(sha(9)[:6])}, {Text: sha(9)[:12]}, {Text: sha(9)[:9] + "000"},
		{SHA: sha(11)}, {Class: ClassPush | ClassVerdict}, {JobStatus: fsm.Failed, JobNode: "n2"}, {JobStatus: fsm.Queued},
		{Visible: func(repo string) bool { return repo > "acme/r1" }, Status: fsm.Passed},
	}
	compare := func() {
		t.Helper()
		if c.state.Manifest().Builds() < 50 {
			t.Fatalf("only %d builds are archived", c.state.Manifest().Builds())
		}
		for _, q := range queries {
			c.wantIDs(q, ids(t, whole, q)...)
		}
		v := c.view()
		for e := range whole.Find(Query{}) {
			want, _ := whole.Record(e)
			state := v.StateWith(e.ID)
			b, ok := state.Build(e.ID)
			if !ok || !bytes.Equal(state.Record(b).Encode(), want.Encode()) {
				t.Fatalf("build %d differs after archiving", e.ID)
			}
			if byKey, _ := v.ByKey(b.Key); byKey.ID != e.ID {
				t.Errorf("the key of build %d leads to build %d", e.ID, byKey.ID)
			}
		}
		if got, want := v.ArchivedByStatus(), len(ids(t, v, Query{Status: fsm.Failed})); got[fsm.Failed]+len(ids(t,
			(*Store)(nil).View(t.Context(), c.state), Query{Status: fsm.Failed})) != want {
			t.Errorf("archived builds by status = %v; with the state's, %d should have failed", got, want)
		}
		all := func(string) bool { return true }
		got := v.Stats(all, 9)
		for repo, want := range whole.Stats(all, 9) {
			if g := got[repo]; g.Builds != want.Builds || g.Newest.ID != want.Newest.ID || !reflect.DeepEqual(g.Trend, want.Trend) {
				t.Errorf("statistics of %s = %+v, want %+v", repo, g, want)
			}
		}
	}
	compare()
	before := len(c.state.Manifest().Segments)
	c.settle(c.archiver.Archive, c.archiver.Compact)
	if after := len(c.state.Manifest().Segments); after >= before {
		t.Errorf("compaction left %d of %d segments", after, before)
	}
	compare()
}

func TestArchivedBuildsFollowRenameAndRemoval(t *testing.T) {
	c := newTestCluster(t, 1)
	c.fill("acme/old", "main", 2)
	c.fill("acme/other", "main", 2)
	c.settle(c.archiver.Archive)
	const moved = "https://git.example.com/acme/new.git"
	c.must(fsm.Command{RenameRepo: &fsm.RenameRepo{From: "acme/old", To: "acme/new", CloneURL: moved, By: "admin"}})
	c.fill("acme/old", "main", 2) // another repository takes the name
	c.settle(c.archiver.Archive)
	c.wantIDs(Query{Repo: "acme/new"}, 2, 1)
	c.wantIDs(Query{Repo: "acme/old"}, 6, 5)
	state := c.view().StateWith(1)
	b, _ := state.Build(1)
	j, _ := state.Job(fsm.JobID{Build: 1, Seq: 1})
	if b.Commit.Repo != "acme/new" || b.Commit.CloneURL != moved || !b.IsPush() || j.Repo != "acme/new" {
		t.Errorf("after the rename, build 1 is %+v with a job in %s", b, j.Repo)
	}

	c.must(fsm.Command{RemoveRepo: &fsm.RemoveRepo{Name: "acme/new", By: "admin"}})
	c.wantIDs(Query{}, 6, 5, 4, 3)
	if _, ok := c.view().Lookup(1); ok {
		t.Error("build 1 of the removed repository is still found")
	}
	c.fill("acme/new", "main", 1)
	c.wantIDs(Query{Repo: "acme/new"}, 7)
	c.settle(c.archiver.Expire, c.archiver.Compact)
	for _, s := range c.state.Manifest().Segments {
		if s.First < 3 {
			t.Errorf("segment %+v still has the removed builds", s)
		}
	}
}
