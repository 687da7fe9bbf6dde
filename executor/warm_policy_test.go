package executor

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor/internal/imagestore"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TestWarmPoolDecisions checks a sequence of the pool's decisions, without an engine.
func TestWarmPoolDecisions(t *testing.T) {
	t.Parallel()
	w := newWarmPool(DockerConfig{Warm: 1, WarmDir: "/warm", Offer: pipeline.Resources{CPU: 2000, Memory: 1 << 30}})
	now := time.Unix(1e9, 0)
	use := func(image string) { w.uses[warmKey{image: image}] = warmUse{at: now} }
	expectAdd := func(want string) *slot {
		t.Helper()
		drop, add, _, _ := w.next(now)
		if drop != nil || add == nil || add.key.image != want {
			t.Fatalf("want to add a slot for %q; got drop %+v, add %+v", want, drop, add)
		}
		add.state = slotFree
		return add
	}
	expectIdle := func() time.Duration {
		t.Helper()
		drop, add, _, wait := w.next(now)
		if drop != nil || add != nil {
			t.Fatalf("got drop %+v, add %+v; want no action", drop, add)
		}
		return wait
	}
	expectDrop := func(want *slot) {
		t.Helper()
		drop, add, _, _ := w.next(now)
		if drop != want || add != nil {
			t.Fatalf("want to drop %+v; got drop %+v, add %+v", want, drop, add)
		}
		w.forget(drop.id)
	}
	expectIdle()
	use("a")
	done := w.trackStart()
	expectIdle() // a Start is in progress
	done()
	ref := fsm.AttemptRef{N: 1}
	w.running[ref] = pipeline.Resources{CPU: 500, Memory: 1 << 30}
	expectIdle() // jobs use all of the memory
	w.jobFinished(ref)
	a := expectAdd("a")
	if wait := expectIdle(); wait != warmIdleTimeout {
		t.Errorf("wait = %s, want the idle timeout", wait)
	}
	a.state = slotClaimed
	first, a := a, expectAdd("a")
	w.release(first)
	expectDrop(first)
	for _, image := range []string{"b", "c", "d"} {
		now = now.Add(time.Minute)
		use(image)
		expectAdd(image)
	}
	now = now.Add(time.Minute)
	use("e")
	expectDrop(a) // the pool is full, and "a" is the least recently used
	expectAdd("e")
	expectIdle()
	now = now.Add(warmIdleTimeout)
	for range 4 {
		drop, _, _, _ := w.next(now)
		if drop == nil {
			t.Fatal("an idle slot was not dropped")
		}
		w.forget(drop.id)
	}
	expectIdle()
	if len(w.slots)+len(w.uses) > 0 {
		t.Errorf("leftover slots and uses: %v, %v", w.slots, w.uses)
	}
}

// TestDisabledWarmPool checks that Stock(false) drops free slots and keeps claimed ones.
func TestDisabledWarmPool(t *testing.T) {
	t.Parallel()
	w := newWarmPool(DockerConfig{Warm: 1, WarmDir: "/warm"})
	d, now := &Docker{warm: w, store: new(imagestore.Store)}, time.Unix(1e9, 0)
	for i, image := range []string{"a", "b"} {
		w.uses[warmKey{image: image}] = warmUse{at: now.Add(time.Duration(i))}
	}
	var slots []*slot
	for range 2 {
		_, add, _, _ := w.next(now)
		slots = append(slots, add)
		add.state = slotFree
	}
	slots[0].state = slotClaimed
	d.Stock(false)
	drop, add, _, _ := w.next(now)
	if drop != slots[1] || add != nil {
		t.Fatalf("disabled: drop %+v, add %+v", drop, add)
	}
	w.forget(drop.id)
	if drop, add, _, _ := w.next(now); drop != nil || add != nil {
		t.Fatalf("still disabled: drop %+v, add %+v", drop, add)
	}
	d.Stock(true)
	if drop, add, _, _ := w.next(now); drop != nil || add == nil {
		t.Fatalf("enabled again: drop %+v, add %+v", drop, add)
	}
}

// TestSweepKeepsReviveLink checks that a sweep keeps the link that Revive puts at a slot's path while the engine
// restarts the container.
func TestSweepKeepsReviveLink(t *testing.T) {
	t.Parallel()
	d := &Docker{warm: &warmPool{dir: t.TempDir()}}
	link := filepath.Join(d.warm.dir, "abc")
	if err := errors.Join(os.Symlink(t.TempDir(), link), os.Mkdir(filepath.Join(d.warm.dir, "deserted"), 0o700), d.sweepSlots()); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(d.warm.dir); err != nil || len(left) != 1 || left[0].Name() != "abc" {
		t.Errorf("entries after the sweep = %v, %v; want only the link", left, err)
	}
}
