package history

import (
	"errors"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

func (c *testCluster) logBytes(id fsm.BuildID) int64 {
	j, _ := c.view().StateWith(id).Job(fsm.JobID{Build: id, Seq: 1})
	return j.Attempts[0].LogBytes
}

func TestBuildsStayUntilTheSegmentIsReplicated(t *testing.T) {
	c := newTestCluster(t, 1)
	c.fill("acme/api", "main", 3)
	c.onReplicate = func() error { return errors.New("no other node") }
	if changed, err := c.archiver.Archive(t.Context()); changed || err == nil || c.state.BuildCount() != 3 {
		t.Errorf("Archive = %v, %v and left %d builds; want an error and 3 builds", changed, err, c.state.BuildCount())
	}
}

func TestLateSealsAreKept(t *testing.T) {
	c := newTestCluster(t, 1)
	c.fill("acme/api", "main", 4)
	c.onReplicate = func() error {
		c.onReplicate = nil
		c.seal(2, 100)
		return nil
	}
	c.settle(c.archiver.Archive)
	c.wantArchived(1)
	c.seal(1, 200)
	c.settle(c.archiver.Archive)
	c.wantIDs(Query{}, 4, 3, 2, 1)
	if during, after := c.logBytes(2), c.logBytes(1); during != 100 || after != 200 {
		t.Errorf("logs sealed during and after archiving have %d and %d bytes, want 100 and 200", during, after)
	}
}

func TestCompactionYieldsToARecall(t *testing.T) {
	c := newTestCluster(t, 1)
	c.fill("acme/api", "main", 5)
	c.settle(c.archiver.Archive)
	c.seal(1, 10)
	c.onReplicate = func() error {
		c.onReplicate = nil
		c.seal(2, 20)
		return nil
	}
	c.settle(c.archiver.Compact, c.archiver.Compact)
	c.wantIDs(Query{}, 5, 4, 3, 2, 1)
	if s := c.state.Manifest().Segments; len(s) != 1 || s[0].Builds != 2 {
		t.Errorf("segments = %+v, want one with builds 3 and 4", s)
	}
}

func TestCommandsSeeArchivedBuilds(t *testing.T) {
	chained := func(n, previous int) *fsm.AddBuild {
		add := push("acme/quiet", "main", n)
		add.Commit.Previous = sha(previous)
		return add
	}
	manual := push("acme/manual", "main", 9)
	manual.Key, manual.Commit.Event = "api:key", fsm.EventManual
	for name, tc := range map[string]struct {
		add   *fsm.AddBuild
		known fsm.BuildID
		ref   fsm.RefState
		plan  bool // the plan is reused
	}{
		"redelivery of the head":      {add: chained(2, 1), known: 2},
		"redelivery of an older push": {add: chained(1, 0), known: 1},
		"idempotency key":             {add: manual, known: 3},
		"next push":                   {add: chained(3, 2), ref: fsm.RefCurrent},
		"push out of order":           {add: chained(5, 4), ref: fsm.RefUnchecked},
		"rerun of failed jobs": {
			add: &fsm.AddBuild{Key: "retry", Commit: chained(1, 0).Commit, RetryOf: 1, Failed: true},
			ref: fsm.RefBehind, plan: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t, 1)
			c.run(chained(1, 0), failed)
			c.run(chained(2, 1), passed)
			c.run(manual, passed)
			c.fill("acme/busy", "main", 1)
			c.settle(c.archiver.Archive)
			c.wantArchived(3)
			result := c.must(fsm.Command{AddBuild: tc.add})
			if result.Known != (tc.known != 0) || result.Known && result.Build != tc.known {
				t.Fatalf("result = %+v, want a duplicate of build %d", result, tc.known)
			}
			c.settle(c.archiver.Archive)
			if result.Known {
				c.wantIDs(Query{}, 4, 3, 2, 1)
				return
			}
			b, _ := c.state.Build(result.Build)
			plan, _ := c.state.Job(fsm.JobID{Build: b.ID})
			if b.RefState != tc.ref || (plan.TakenFrom != nil) != tc.plan {
				t.Errorf("ref state %q and plan from %v, want %q and reuse %v", b.RefState, plan.TakenFrom, tc.ref, tc.plan)
			}
			if _, ok := c.state.PreviousPush(b); !ok && !tc.plan {
				t.Error("the previous push left the state before the build was planned")
			}
		})
	}
}

func TestRetention(t *testing.T) {
	c := newTestCluster(t, 2)
	set := func(repo, name, value string) {
		c.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: repo, Set: []fsm.SettingValue{{Name: name, Value: value}}}})
	}
	withArtifacts := passed
	withArtifacts.Artifacts = &fsm.Artifacts{
		Archive: fsm.Blob{Digest: "archive", Holders: []fsm.NodeID{"n1"}}, ExpireAt: c.now.Add(48 * time.Hour),
	}
	c.fill("acme/quiet", "main", 2)                     // 1, 2
	c.run(push("acme/busy", "main", -1), withArtifacts) // 3
	c.fill("acme/busy", "stable", 2)                    // 4, 5
	c.fill("acme/busy", "deleted", 1)                   // 6
	c.fill("acme/busy", "main", 4)                      // 7 to 10
	c.must(fsm.Command{DropSchedules: &fsm.DropSchedules{Repo: "acme/busy", Branch: "deleted", By: fsm.ByWebhook}})
	c.settle(c.archiver.Archive)
	after := func(d time.Duration, want ...fsm.BuildID) {
		t.Helper()
		c.now = c.now.Add(d)
		c.settle(c.archiver.Expire, c.archiver.Compact)
		c.wantIDs(Query{}, want...)
	}
	after(time.Hour, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1)
	set("acme/busy", settings.KeepBuilds, "3")
	after(0, 10, 9, 8, 5, 3, 2, 1)
	set("", settings.KeepBuildsFor, "1d")
	after(25*time.Hour, 10, 5, 3, 2)
	after(25*time.Hour, 10, 5, 2)
	if s := c.state.Manifest().Segments; len(s) != 1 || s[0].Builds != 2 {
		t.Errorf("segments = %+v, want one that has only builds 2 and 5", s)
	}
}

// The count of files with one copy finds unsealed logs only in the state.
func TestBuildWithAnUnsealedLogStaysInTheState(t *testing.T) {
	c := newTestCluster(t, 1)
	withLog := fsm.Outcome{Status: fsm.Passed, LogBytes: 10}
	sealed, lost := c.run(push("acme/api", "a", 1), withLog), c.run(push("acme/api", "b", 2), withLog)
	c.fill("other/repo", "main", 2)
	c.settle(c.archiver.Archive)
	if c.state.BuildCount() != 3 {
		t.Fatalf("%d builds are in the state, want the two with unsealed logs and the last", c.state.BuildCount())
	}
	c.seal(sealed, 10)
	c.settle(c.archiver.Archive)
	c.wantArchived(sealed)
	c.now = c.now.Add(time.Hour)
	c.fill("other/repo", "main", 1)
	c.settle(c.archiver.Archive)
	c.wantArchived(lost)
}
