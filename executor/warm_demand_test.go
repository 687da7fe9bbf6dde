package executor

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// wantFree carries out the pool's decisions until it is idle, and checks the number of free slots for each image. It
// returns the time until the next decision.
func wantFree(t *testing.T, w *warmPool, now time.Time, want map[string]int) time.Duration {
	t.Helper()
	for range 100 {
		switch drop, add, _, wait := w.next(now); {
		case drop != nil:
			w.forget(drop.id)
		case add != nil:
			add.state = slotFree
		default:
			got := make(map[string]int)
			for _, s := range w.slots {
				got[s.key.image]++
			}
			if !maps.Equal(got, want) {
				t.Fatalf("free slots = %v, want %v", got, want)
			}
			return wait
		}
	}
	t.Fatal("the pool does not become idle")
	return 0
}

func TestWarmPoolInBurst(t *testing.T) {
	t.Parallel()
	w := newWarmPool(DockerConfig{Warm: 1, WarmDir: "/warm", Offer: pipeline.Resources{CPU: 2000, Memory: 1 << 30}})
	now := time.Unix(1e9, 0)
	miss := func(image string) { w.recordUse(warmKey{image: image}, Task{}, Task{}, now) }
	miss("idle")
	now = now.Add(time.Minute)
	miss("other")
	miss("busy")
	wantFree(t, w, now, map[string]int{"idle": 1, "other": 1, "busy": 1})

	w.slots["taken"] = &slot{state: slotTaken}
	miss("busy") // a job that has a warm container is no sign of a burst
	delete(w.slots, "taken")
	wantFree(t, w, now, map[string]int{"idle": 1, "other": 1, "busy": 1})

	done := w.trackStart()
	w.running[fsm.AttemptRef{N: 1}] = pipeline.Resources{CPU: 2000}
	miss("busy")
	wantFree(t, w, now, map[string]int{"idle": 1, "other": 1, "busy": 2})
	for range 5 {
		miss("busy")
	}
	if wait := wantFree(t, w, now, map[string]int{"other": 1, "busy": 3}); wait != burstTimeout {
		t.Errorf("wait = %s, want the end of the burst", wait)
	}
	done()
	wantFree(t, w, now.Add(burstTimeout), map[string]int{"idle": 1, "other": 1, "busy": 1})
}

func TestWarmPoolKeepsRegularImages(t *testing.T) {
	t.Parallel()
	w, now := newWarmPool(DockerConfig{Warm: 1, WarmDir: "/warm"}), time.Unix(1e9, 0)
	for range regularJobs {
		now = now.Add(time.Minute)
		w.recordUse(warmKey{image: "regular"}, Task{}, Task{}, now)
		w.recordUse(warmKey{image: "fork"}, Task{Work: link.Work{Commit: fsm.Commit{Fork: true}}}, Task{}, now)
	}
	w.recordUse(warmKey{image: "once"}, Task{}, Task{}, now)
	wantFree(t, w, now, map[string]int{"regular": 1, "fork": 1, "once": 1})
	wait := wantFree(t, w, now.Add(warmIdleTimeout), map[string]int{"regular": 1})
	if wait != maxSlotAge-warmIdleTimeout {
		t.Errorf("wait = %s, want the time until the slot is too old", wait)
	}
	wantFree(t, w, now.Add(maxSlotAge), map[string]int{"regular": 1})
	for _, s := range w.slots {
		if s.created.Equal(now) {
			t.Error("a slot whose supervisor is about to exit was not replaced")
		}
	}
	wantFree(t, w, now.Add(regularIdleTimeout), nil)
}

func TestWarmHistoryIsBounded(t *testing.T) {
	t.Parallel()
	w, now := newWarmPool(DockerConfig{Warm: 1, WarmDir: "/warm"}), time.Unix(1e9, 0)
	for i := range maxWarmKeys + 1 {
		w.recordUse(warmKey{image: fmt.Sprint(i)}, Task{}, Task{}, now.Add(time.Duration(i)))
	}
	if _, oldest := w.uses[warmKey{image: "0"}]; oldest || len(w.uses) != maxWarmKeys {
		t.Errorf("%d keys; the oldest is kept: %v", len(w.uses), oldest)
	}
}
