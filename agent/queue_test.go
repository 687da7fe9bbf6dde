package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// testQueue is the conformance suite for Queue. Commits must end up in raftLog. setDown makes the queue unavailable
// or available again.
func testQueue(t *testing.T, q Queue, raftLog *fakeLog, setDown func(t *testing.T, down bool)) {
	t.Run("an accepted commit is built", func(t *testing.T) {
		if _, err := q.Publish(t.Context(), testCommit(1), "d1"); err != nil {
			t.Fatal(err)
		}
		raftLog.mustWaitFor(t, "the build exists", func(s *fsm.State) bool {
			b, ok := s.BuildByKey(testCommit(1).Key())
			return ok && b.Commit.SHA == sha(1)
		})
	})
	t.Run("a redelivered commit is built once", func(t *testing.T) {
		before, index := raftLog.builds(), raftLog.applied()
		for range 3 {
			if _, err := q.Publish(t.Context(), testCommit(2), "d2"); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := q.Publish(t.Context(), testCommit(3), "d3"); err != nil {
			t.Fatal(err)
		}
		raftLog.mustWaitFor(t, "all four are applied", func(s *fsm.State) bool { return s.Index() >= index+4 && hasBuild(3)(s) })
		if got := raftLog.builds() - before; got != 2 {
			t.Errorf("got %d builds, want 2", got)
		}
	})
	t.Run("branch deletion", func(t *testing.T) { testForget(t, q, raftLog, setDown) })
	t.Run("concurrent commits", func(t *testing.T) {
		before := raftLog.builds()
		var wg sync.WaitGroup
		errs := make([]error, 200)
		for i := range errs {
			wg.Go(func() { _, errs[i] = q.Publish(t.Context(), testCommit(100+i), "") })
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		raftLog.mustWaitFor(t, "all builds exist", func(s *fsm.State) bool { return s.BuildCount() == before+len(errs) })
	})
	t.Run("canceled context", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := q.Publish(ctx, testCommit(4), ""); err == nil {
			t.Error("Publish succeeded")
		}
	})
	t.Run("unavailable, and then available", func(t *testing.T) {
		setDown(t, true)
		if _, err := q.Publish(t.Context(), testCommit(5), ""); !errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
		setDown(t, false)
		if _, err := q.Publish(t.Context(), testCommit(5), ""); err != nil {
			t.Error(err)
		}
		raftLog.mustWaitFor(t, "the build exists", hasBuild(5))
	})
}

// testForget deletes a branch with schedules in three cases: after a newer push, while the queue is unavailable, and
// normally.
func testForget(t *testing.T, q Queue, raftLog *fakeLog, setDown func(t *testing.T, down bool)) {
	branch := func(name string, n int) fsm.Commit {
		c := testCommit(n)
		c.Ref = "refs/heads/" + name
		return c
	}
	old, newer := branch("nightly", 41), branch("nightly", 42)
	other := branch("other", 43)
	raftLog.plan(t, old)
	raftLog.plan(t, newer)
	raftLog.plan(t, other)
	deletion := func(n int) Deletion { return Deletion{Repo: old.Repo, Branch: "nightly", Head: sha(n)} }
	if err := q.Forget(t.Context(), deletion(41), "d1"); err != nil {
		t.Fatal(err)
	}
	// The queue is ordered, so the deletion has been processed once this commit is built.
	if _, err := q.Publish(t.Context(), testCommit(44), ""); err != nil {
		t.Fatal(err)
	}
	raftLog.mustWaitFor(t, "the following commit is built", hasBuild(44))
	setDown(t, true)
	if err := q.Forget(t.Context(), deletion(42), "d2"); !errors.Is(err, ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
	setDown(t, false)
	if got := raftLog.scheduled(); len(got) != 2 {
		t.Errorf("scheduled branches = %v; a superseded or failed deletion must not remove any", got)
	}
	before := raftLog.applied()
	for range 2 {
		if err := q.Forget(t.Context(), deletion(42), "d2"); err != nil {
			t.Fatal(err)
		}
	}
	raftLog.mustWaitFor(t, "the branch's schedules are removed", func(s *fsm.State) bool { return s.ScheduleCount() == 1 })
	if got := raftLog.scheduled(); len(got) != 1 || got[0] != "other" {
		t.Errorf("scheduled branches = %v, want [other]", got)
	}
	for event := range raftLog.current().AuditEvents(0) {
		if event.Did != fsm.AuditSchedulesDropped || event.By != "webhook" || event.On != "nightly" || event.Repo != old.Repo ||
			event.Seq != 1 || event.Index <= before {
			t.Errorf("unexpected audit event %+v", event)
		}
	}
	if err := q.Forget(t.Context(), Deletion{Repo: other.Repo, Branch: "other"}, ""); err != nil {
		t.Fatal(err)
	}
	raftLog.mustWaitFor(t, "the other branch's schedules are removed", func(s *fsm.State) bool { return s.ScheduleCount() == 0 })
}

func hasBuild(n int) func(*fsm.State) bool {
	return func(s *fsm.State) bool {
		_, ok := s.BuildByKey(testCommit(n).Key())
		return ok
	}
}

func TestLogQueue(t *testing.T) {
	raftLog := newFakeLog()
	testQueue(t, LogQueue{raftLog, raftLog.superseded}, raftLog, func(_ *testing.T, down bool) {
		raftLog.setFault(func(fsm.Command) error {
			if down {
				return fmt.Errorf("propose: %w", errDown)
			}
			return nil
		})
	})
	t.Run("returns the build ID", func(t *testing.T) {
		first, err1 := LogQueue{raftLog, raftLog.superseded}.Publish(t.Context(), testCommit(7), "")
		second, err2 := LogQueue{raftLog, raftLog.superseded}.Publish(t.Context(), testCommit(7), "")
		if err1 != nil || err2 != nil || first.Build == 0 || second != (Receipt{Build: first.Build, Known: true}) {
			t.Errorf("got %+v %v, %+v %v", first, err1, second, err2)
		}
	})
}
