package warmpool

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TestWarmPoolDecisions checks a sequence of the pool's decisions, without an engine.
func TestWarmPoolDecisions(t *testing.T) {
	t.Parallel()
	p := New(Config{PerKey: 1, Dir: "/warm", Memory: 1 << 30})
	now := time.Unix(1e9, 0)
	use := func(image string) { p.uses[Key{Image: image}] = usage{at: now} }
	expectAdd := func(want string) *Slot {
		t.Helper()
		drop, add, _, _ := p.next(now)
		if drop != nil || add == nil || add.Key.Image != want {
			t.Fatalf("want to add a slot for %q; got drop %+v, add %+v", want, drop, add)
		}
		add.state = slotFree
		return add
	}
	expectIdle := func() time.Duration {
		t.Helper()
		drop, add, _, wait := p.next(now)
		if drop != nil || add != nil {
			t.Fatalf("got drop %+v, add %+v; want no action", drop, add)
		}
		return wait
	}
	expectDrop := func(want *Slot) {
		t.Helper()
		drop, add, _, _ := p.next(now)
		if drop != want || add != nil {
			t.Fatalf("want to drop %+v; got drop %+v, add %+v", want, drop, add)
		}
		p.forget(drop.ID)
	}
	expectIdle()
	use("a")
	done := p.TrackStart()
	expectIdle() // a job is starting
	done()
	ref := fsm.AttemptRef{N: 1}
	p.running[ref] = pipeline.Resources{CPU: 500, Memory: 1 << 30}
	expectIdle() // jobs use all of the memory
	p.JobFinished(ref)
	a := expectAdd("a")
	if wait := expectIdle(); wait != idleTimeout {
		t.Errorf("wait = %s, want the idle timeout", wait)
	}
	a.state = slotClaimed
	first, a := a, expectAdd("a")
	p.release(first)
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
	now = now.Add(idleTimeout)
	for range 4 {
		drop, _, _, _ := p.next(now)
		if drop == nil {
			t.Fatal("an idle slot was not dropped")
		}
		p.forget(drop.ID)
	}
	expectIdle()
	if len(p.slots)+len(p.uses) > 0 {
		t.Errorf("leftover slots and uses: %v, %v", p.slots, p.uses)
	}
}

// TestDisabledWarmPool checks that SetEnabled(false) drops free slots and keeps claimed ones.
func TestDisabledWarmPool(t *testing.T) {
	t.Parallel()
	p := New(Config{PerKey: 1, Dir: "/warm"})
	now := time.Unix(1e9, 0)
	for i, image := range []string{"a", "b"} {
		p.uses[Key{Image: image}] = usage{at: now.Add(time.Duration(i))}
	}
	var slots []*Slot
	for range 2 {
		_, add, _, _ := p.next(now)
		slots = append(slots, add)
		add.state = slotFree
	}
	slots[0].state = slotClaimed
	p.SetEnabled(false)
	drop, add, _, _ := p.next(now)
	if drop != slots[1] || add != nil {
		t.Fatalf("disabled: drop %+v, add %+v", drop, add)
	}
	p.forget(drop.ID)
	if drop, add, _, _ := p.next(now); drop != nil || add != nil {
		t.Fatalf("still disabled: drop %+v, add %+v", drop, add)
	}
	p.SetEnabled(true)
	if drop, add, _, _ := p.next(now); drop != nil || add == nil {
		t.Fatalf("enabled again: drop %+v, add %+v", drop, add)
	}
}

// TestSweepKeepsReviveLink checks that a sweep keeps the link at a slot's path while the engine
// restarts the container.
func TestSweepKeepsReviveLink(t *testing.T) {
	t.Parallel()
	p := New(Config{Dir: t.TempDir()})
	_, err := p.Link("abc", t.TempDir())
	if err := errors.Join(err, os.Mkdir(filepath.Join(p.cfg.Dir, "deserted"), 0o700), p.Sweep()); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(p.cfg.Dir); err != nil || len(left) != 1 || left[0].Name() != "abc" {
		t.Errorf("entries after the sweep = %v, %v; want only the link", left, err)
	}
}
