package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// saveState returns the state and keys of a running node.
func saveState(t *testing.T, n *node) SavedState {
	t.Helper()
	keys, err := ReadKeys(n.cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	text, err := keys.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	if keys, err = UnmarshalKeys(text); err != nil {
		t.Fatal(err)
	}
	return SavedState{Keys: keys, Index: n.Stats().Applied, Term: n.Stats().Term, State: n.journal.Snapshot()}
}

// TestRestore restores a cluster on a new host, and checks that other nodes can join with the old token.
func TestRestore(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	a.waitFor("a leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	a.mustApply("one")
	s, token := saveState(t, a), a.Token()
	a.mustApply("after the snapshot")
	if err := a.stop(); err != nil {
		t.Fatal(err)
	}
	cfg := loopbackConfig(t, "b")
	id, err := Restore(cfg, s, testLog(t))
	if err != nil || id.Generation <= s.Keys.Generation || id.ClusterID != s.Keys.ClusterID || id.NodeID == a.nodeID {
		t.Fatalf("restore: %+v, %v", id, err)
	}
	b := start(t, cfg)
	b.waitFor("leadership", waitTimeout, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == id.NodeID })
	b.mustApply("two")
	if got := b.journal.all(); !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("after the restore: %q", got)
	}
	if b.Token() != token {
		t.Error("the cluster's token has changed")
	}
	c := start(t, loopbackConfig(t, "c", b))
	c.waitFor("the leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader && len(s.Members) == 2 })
	old := a.cfg
	old.Join = []string{b.Addr().String()}
	a2 := start(t, old)
	if err := <-a2.done; !errors.Is(err, ErrRejoining) {
		t.Errorf("node from before the restore: Run = %v, want ErrRejoining", err)
	}
	a2.done <- nil
}

// TestRestoreEmptyState restores a cluster that had no entries.
func TestRestoreEmptyState(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	s := saveState(t, a)
	s.Index, s.Term = 0, 0
	cfg := loopbackConfig(t, "b")
	if _, err := Restore(cfg, s, testLog(t)); err != nil {
		t.Fatal(err)
	}
	b := start(t, cfg)
	b.waitFor("leadership", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	b.mustApply("one")
}

// TestRestoreInPlace checks that restoring into a member's data directory keeps its node ID and sets the old log
// aside.
func TestRestoreInPlace(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	a.waitFor("a leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	a.mustApply("one")
	s := saveState(t, a)
	a.mustApply("after the snapshot")
	if _, err := Restore(a.cfg, s, testLog(t)); !errors.Is(err, ErrLocked) {
		t.Errorf("Restore while the node runs = %v, want ErrLocked", err)
	}
	if err := a.stop(); err != nil {
		t.Fatal(err)
	}
	id, err := Restore(a.cfg, s, testLog(t))
	if err != nil || id.NodeID != a.nodeID {
		t.Fatalf("restore: %+v, %v", id, err)
	}
	if old, err := filepath.Glob(filepath.Join(a.cfg.DataDir, "raft.old-*")); err != nil || len(old) != 1 {
		t.Errorf("old log directories = %v, %v; want one", old, err)
	}
	a2 := start(t, a.cfg)
	a2.waitFor("leadership", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	a2.mustApply("two")
	if got := a2.journal.all(); !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("after the restore: %q", got)
	}
}

// TestRestoreInterrupted interrupts a restore after each step. The next start must use the old log if the restore
// was not committed, and finish the restore if it was.
func TestRestoreInterrupted(t *testing.T) {
	needs.Time(t)
	a := start(t, loopbackConfig(t, "a"))
	a.waitFor("a leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	a.mustApply("one")
	s := saveState(t, a)
	a.mustApply("after the snapshot")
	if err := a.stop(); err != nil {
		t.Fatal(err)
	}
	for done := -1; done < len(restoreSteps); done++ {
		cfg := loopbackConfig(t, fmt.Sprintf("interrupted after %d", done))
		if err := os.CopyFS(cfg.DataDir, os.DirFS(a.cfg.DataDir)); err != nil {
			t.Fatal(err)
		}
		id, err := restoredIdentity(cfg.DataDir, s.Keys)
		if err != nil {
			t.Fatal(err)
		}
		next := filepath.Join(cfg.DataDir, raftDir+".new")
		err = errors.Join(writeLog(next, id.NodeID, s, testLog(t)), id.save(next))
		want := []string{"one", "after the snapshot"}
		if done >= 0 {
			want = want[:1]
			err = errors.Join(err, os.Rename(next, filepath.Join(cfg.DataDir, restoredDir)))
			for _, step := range restoreSteps[:done] {
				err = errors.Join(err, step(cfg.DataDir))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		b := start(t, cfg)
		b.waitFor("leadership", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
		b.mustApply("two")
		if got := b.journal.all(); !slices.Equal(got, append(want, "two")) {
			t.Errorf("interrupted after step %d: entries %q, want %q followed by two", done, got, want)
		}
		if restored := b.Identity().Generation == id.Generation; restored != (done >= 0) {
			t.Errorf("interrupted after step %d: wrong generation %d", done, b.Identity().Generation)
		}
		if err := b.stop(); err != nil {
			t.Fatal(err)
		}
		if _, err := Restore(cfg, s, testLog(t)); err != nil {
			t.Errorf("interrupted after step %d: second Restore: %v", done, err)
		}
	}
}

// TestRestoreErrors checks that a failed restore leaves the directory unchanged.
func TestRestoreErrors(t *testing.T) {
	a, other := start(t, loopbackConfig(t, "a")), start(t, loopbackConfig(t, "other"))
	a.waitFor("a leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	a.mustApply("one")
	s := saveState(t, a)
	if err := other.stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := Restore(other.cfg, s, testLog(t)); !errors.Is(err, ErrWrongCluster) ||
		!strings.Contains(err.Error(), "empty --data-dir") {
		t.Errorf("Restore into another cluster's node = %v, want ErrWrongCluster", err)
	}
	cfg := loopbackConfig(t, "b")
	s.State = func(io.Writer) error { return errPoison }
	if _, err := Restore(cfg, s, testLog(t)); !errors.Is(err, errPoison) {
		t.Errorf("Restore with a failing state writer = %v, want the writer's error", err)
	}
	remaining, err := os.ReadDir(cfg.DataDir)
	if err != nil || slices.ContainsFunc(remaining, func(e os.DirEntry) bool { return e.Name() != lockFile }) {
		t.Errorf("failed restore left files %v, %v", remaining, err)
	}
	if _, err := ReadKeys(t.TempDir()); !errors.Is(err, ErrNotRunning) {
		t.Errorf("ReadKeys of an empty directory = %v, want ErrNotRunning", err)
	}
}
