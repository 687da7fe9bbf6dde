package warmpool

import (
	"fmt"
	"log/slog"
	"maps"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// wantFree carries out the pool's decisions until it is idle, and checks the number of free slots for each image. It
// returns the time until the next decision.
func wantFree(t *testing.T, p *Pool, now time.Time, want map[string]int) time.Duration {
	t.Helper()
	for range 100 {
		switch drop, add, _, wait := p.next(now); {
		case drop != nil:
			p.forget(drop.ID)
		case add != nil:
			add.state = slotFree
		default:
			got := make(map[string]int)
			for _, s := range p.slots {
				got[s.Key.Image]++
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
	p := New(Config{PerKey: 1, Dir: "/warm", Memory: 1 << 30})
	now := time.Unix(1e9, 0)
	miss := func(image string) { p.countUse(Use{Key: Key{Image: image}}, now) }
	miss("idle")
	now = now.Add(time.Minute)
	miss("other")
	miss("busy")
	wantFree(t, p, now, map[string]int{"idle": 1, "other": 1, "busy": 1})

	p.slots["taken"] = &Slot{state: slotTaken}
	miss("busy") // a job that has a warm container is no sign of a burst
	delete(p.slots, "taken")
	wantFree(t, p, now, map[string]int{"idle": 1, "other": 1, "busy": 1})

	done := p.TrackStart()
	p.running[fsm.AttemptRef{N: 1}] = pipeline.Resources{CPU: 2000}
	created := p.TrackCreate()
	miss("busy")
	wantFree(t, p, now, map[string]int{"idle": 1, "other": 1, "busy": 1}) // a refill would delay that job
	created()
	wantFree(t, p, now, map[string]int{"idle": 1, "other": 1, "busy": 2})
	for range 5 {
		miss("busy")
	}
	if wait := wantFree(t, p, now, map[string]int{"other": 1, "busy": 3}); wait != burstTimeout {
		t.Errorf("wait = %s, want the end of the burst", wait)
	}
	done()
	wantFree(t, p, now.Add(burstTimeout), map[string]int{"idle": 1, "other": 1, "busy": 1})
}

func TestWarmPoolKeepsRegularImages(t *testing.T) {
	t.Parallel()
	p, now := New(Config{PerKey: 1, Dir: "/warm"}), time.Unix(1e9, 0)
	for range regularJobs {
		now = now.Add(time.Minute)
		p.countUse(Use{Key: Key{Image: "regular"}}, now)
		p.countUse(Use{Key: Key{Image: "fork"}, FromFork: true}, now)
	}
	p.countUse(Use{Key: Key{Image: "once"}}, now)
	wantFree(t, p, now, map[string]int{"regular": 1, "fork": 1, "once": 1})
	wait := wantFree(t, p, now.Add(idleTimeout), map[string]int{"regular": 1})
	if wait != maxSlotAge-idleTimeout {
		t.Errorf("wait = %s, want the time until the slot is too old", wait)
	}
	wantFree(t, p, now.Add(maxSlotAge), map[string]int{"regular": 1})
	for _, s := range p.slots {
		if s.created.Equal(now) {
			t.Error("a slot whose supervisor is about to exit was not replaced")
		}
	}
	wantFree(t, p, now.Add(regularIdleTimeout), nil)
}

func TestWarmHistoryIsBounded(t *testing.T) {
	t.Parallel()
	p, now := New(Config{PerKey: 1, Dir: "/warm"}), time.Unix(1e9, 0)
	for i := range maxKeys + 1 {
		p.countUse(Use{Key: Key{Image: fmt.Sprint(i)}}, now.Add(time.Duration(i)))
	}
	if _, oldest := p.uses[Key{Image: "0"}]; oldest || len(p.uses) != maxKeys {
		t.Errorf("%d keys; the oldest is kept: %v", len(p.uses), oldest)
	}
}

func TestHistoryKeepsKeys(t *testing.T) {
	t.Parallel()
	cfg := Config{PerKey: 1, HistoryDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	job := &pipeline.Job{Image: "debian", Workflow: &jobspec.Spec{AsRunner: true}}
	key := Key{Image: "debian", Objects: "/objects", Mirrors: "/mirrors", Workflow: true, AsRunner: true, Engine: true}
	before := New(cfg)
	before.countUse(Use{Key: key, Job: job}, time.Now())
	before.saveHistory()

	after := New(cfg)
	after.loadHistory()
	if _, found := after.uses[key]; !found || len(after.uses) != 1 {
		t.Errorf("keys after a restart = %+v, want %+v", after.uses, key)
	}
}

func TestRunnerUserDoesNotSeparateJobsWithContainer(t *testing.T) {
	t.Parallel()
	keyOf := func(asRunner bool) Key {
		return KeyOf(&pipeline.Job{Image: "debian", Workflow: &jobspec.Spec{AsRunner: asRunner}, Container: new(pipeline.Container)})
	}
	if with, without := keyOf(true), keyOf(false); with != without {
		t.Errorf("the keys differ: %+v and %+v", with, without)
	}
}
