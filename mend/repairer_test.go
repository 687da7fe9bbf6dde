package mend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/codepr/narwhal/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// stateWithCaches returns a state with one cache for each string of the form "KEY HOLDER…".
func stateWithCaches(t *testing.T, caches ...string) *fsm.State {
	t.Helper()
	var commands []fsm.Command
	for _, text := range caches {
		f := strings.Fields(text)
		var holders []fsm.NodeID
		for _, id := range f[1:] {
			holders = append(holders, fsm.NodeID(id))
		}
		commands = append(commands, fsm.Command{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
			Repo: "r", Scope: "repo", Key: f[0], Blob: fsm.Blob{Digest: "of-" + f[0], Size: 1, Holders: holders},
		}}})
	}
	s, results := fsm.Apply(fsm.New(), 1, 1, commands)
	for _, r := range results {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return s
}

func TestPlan(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := stateWithCaches(t, "both n1 n2", "lost n1 gone", "left n1 forever", "soon n1 brief", "alone n1",
		"nobody gone forever", "twice n2 gone forever")
	view := ClusterView{Alive: []fsm.NodeID{"n1", "n2", "n3"},
		Away: map[fsm.NodeID]time.Time{"gone": now.Add(-time.Hour), "brief": now.Add(-time.Minute)}}
	var got []string
	for _, task := range Plan(s, view, 10*time.Minute, now) {
		if task.To == task.From || !slices.Contains(view.Alive, task.To) {
			t.Errorf("%s: from %s to %s", task.Ref.Key, task.From, task.To)
		}
		if held := task.Holders(); len(held) != 2 || !slices.Contains(held, task.From) || !slices.Contains(held, task.To) {
			t.Errorf("%s: wrong holders after the task: %v", task.Ref.Key, held)
		}
		got = append(got, task.Ref.Key)
	}
	if want := []string{"alone", "left", "lost", "twice"}; !slices.Equal(got, want) {
		t.Errorf("planned copies = %v, want %v", got, want)
	}
	view.Alive = view.Alive[:1] // no destination is available
	if tasks := Plan(s, view, 10*time.Minute, now); len(tasks) != 0 {
		t.Errorf("tasks with one node = %v, want none", tasks)
	}
}

// TestPlanWithBucket checks that blobs are uploaded by holders that can reach the bucket. If none can, the blobs get
// two replicas, as without a bucket.
func TestPlanWithBucket(t *testing.T) {
	const bucket, otherBucket = fsm.NodeID("bucket:0123456789ab"), fsm.NodeID("bucket:ba9876543210")
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := stateWithCaches(t, "both n1 n2", "in n1 "+string(bucket), "alone n2", "other n3",
		"elsewhere n3 "+string(otherBucket), "lost gone "+string(bucket), "moves n2 "+string(otherBucket))
	bundle := fsm.Command{AddBuild: &fsm.AddBuild{Key: "k",
		Commit: fsm.Commit{Repo: "r", SHA: strings.Repeat("a", 40), Ref: "refs/heads/main", Event: fsm.EventPush, Bundle: "b", Holders: []fsm.NodeID{"n1", "n2"}}}}
	s, results := fsm.Apply(s, 2, 1, []fsm.Command{bundle})
	if results[0].Err != nil {
		t.Fatal(results[0].Err)
	}
	view := ClusterView{Alive: []fsm.NodeID{"n1", "n2", "n3"}, Bucket: bucket, Uploaders: []fsm.NodeID{"n2", "n1"}}
	plan := func() (got []string) {
		for _, task := range Plan(s, view, 10*time.Minute, now) {
			to := string(task.To)
			if !task.To.IsBucket() {
				to = "a node"
			}
			got = append(got, fmt.Sprintf("%s from %s to %s", task.Ref.Key, task.From, to))
			if task.To.IsBucket() && !slices.Equal(task.Holders(), []fsm.NodeID{task.From, bucket}) {
				t.Errorf("%s: wrong holders after the task: %v", task.Ref.Key, task.Holders())
			}
		}
		return got
	}
	in := " to " + string(bucket)
	if got, want := plan(), []string{"alone from n2" + in, "both from n1" + in, "moves from n2" + in,
		"other from n3 to a node"}; !slices.Equal(got, want) {
		t.Errorf("plan = %v, want %v", got, want)
	}
	if away := absent(s, view.Alive); len(away) != 1 || !away["gone"] {
		t.Errorf("absent = %v, want only gone", away)
	}
	view.Uploaders = nil
	if got, want := plan(), []string{"alone from n2 to a node", "other from n3 to a node"}; !slices.Equal(got, want) {
		t.Errorf("plan while the bucket is down = %v, want %v", got, want)
	}
}

// fakeCluster implements the dependencies of a Repairer.
type fakeCluster struct {
	mu          sync.Mutex
	state       *fsm.State
	alive, left []fsm.NodeID
	full        []fsm.NodeID
	changed     chan struct{}
	stateReads  int // calls of currentState
	requests    []string
	fail        error
	refuses     fsm.NodeID // copies to this node fail
	lost        fsm.NodeID // this node has evicted everything
	bucket      fsm.NodeID // reachable from all nodes; empty if none
}

func (w *fakeCluster) Watch() (alive, left []fsm.NodeID, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.alive), slices.Clone(w.left), w.changed
}

func (w *fakeCluster) Full() []fsm.NodeID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.full)
}

func (w *fakeCluster) setMembers(alive, left []fsm.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.alive, w.left = alive, left
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *fakeCluster) ask(_ context.Context, t Task) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests = append(w.requests, fmt.Sprintf("%s to %s", t.From, t.To))
	if t.From == w.lost {
		return ErrNotHeld
	}
	if t.To == w.refuses {
		return errors.New("write failed")
	}
	return w.fail
}

func (w *fakeCluster) propose(_ context.Context, commands []fsm.Command) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state, _ = fsm.Apply(w.state, w.state.Index()+1, 1, commands)
	return nil
}

func (w *fakeCluster) currentState() *fsm.State {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stateReads++
	return w.state
}

func (w *fakeCluster) holders(key string) []fsm.NodeID {
	e, _ := w.currentState().Cache("r", []string{"repo"}, key, nil)
	return e.Blob.Holders
}

func (w *fakeCluster) requestCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.requests)
}

func withRepairer(t *testing.T, w *fakeCluster, test func()) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w.changed = make(chan struct{})
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		cfg := Config{State: w.currentState, Members: w, Ask: w.ask, Propose: w.propose, Log: slog.New(slog.DiscardHandler)}
		if w.bucket != "" {
			cfg.Bucket = func() (fsm.NodeID, []fsm.NodeID) { return w.bucket, w.alive }
		}
		m := New(cfg)
		wg.Go(func() {
			if err := m.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		defer wg.Wait()
		defer cancel()
		synctest.Wait()
		test()
	})
}

func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// TestRepairAfterTimeout checks that a blob is copied exactly once, after its holder has been down for
// Config.Patience.
func TestRepairAfterTimeout(t *testing.T) {
	w := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2", "n3"}}
	withRepairer(t, w, func() {
		w.setMembers([]fsm.NodeID{"n1", "n3"}, nil)
		advance(9 * time.Minute)
		if w.requestCount() != 0 {
			t.Fatalf("requests before the timeout = %v, want none", w.requests)
		}
		advance(2 * time.Minute)
		if got := w.holders("a"); !slices.Equal(got, []fsm.NodeID{"n1", "n3"}) {
			t.Errorf("holders = %v, want n1 and n3", got)
		}
		w.setMembers([]fsm.NodeID{"n1", "n2", "n3"}, nil)
		advance(time.Hour)
		if w.requestCount() != 1 {
			t.Errorf("requests = %v, want one", w.requests)
		}
	})
}

func TestNodeThatLeftIsReplacedImmediately(t *testing.T) {
	w := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2", "n3"}}
	withRepairer(t, w, func() {
		w.setMembers([]fsm.NodeID{"n1", "n3"}, []fsm.NodeID{"n2"})
		advance(time.Second)
		if got := w.holders("a"); !slices.Equal(got, []fsm.NodeID{"n1", "n3"}) {
			t.Errorf("holders = %v, want n1 and n3", got)
		}
	})
}

// TestFlappingNodeIsNotReplaced checks that the timeout restarts with each outage.
func TestFlappingNodeIsNotReplaced(t *testing.T) {
	w := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2", "n3"}}
	withRepairer(t, w, func() {
		for range 5 {
			w.setMembers([]fsm.NodeID{"n1", "n3"}, nil)
			advance(8 * time.Minute)
			w.setMembers([]fsm.NodeID{"n1", "n2", "n3"}, nil)
			advance(time.Minute)
		}
		if w.requestCount() != 0 {
			t.Errorf("requests = %v, want none", w.requests)
		}
	})
}

// TestFallsBackToOtherHolder checks that the second holder is asked immediately if the first has evicted the blob.
func TestFallsBackToOtherHolder(t *testing.T) {
	const bucket = fsm.NodeID("bucket:0123456789ab")
	w := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2", "n3"}, lost: "n1"}
	withRepairer(t, w, func() { advance(time.Minute) })
	if w.requestCount() != 0 {
		t.Errorf("requests with two recorded holders = %v, want none", w.requests)
	}
	w.bucket = bucket
	withRepairer(t, w, func() { advance(30 * time.Second) })
	if got := w.holders("a"); !slices.Equal(got, []fsm.NodeID{"n2", bucket}) || w.requestCount() != 2 {
		t.Errorf("requests %v, holders %v; want two requests, and n2 and the bucket", w.requests, got)
	}
}

// TestFallsBackToOtherDestination covers a preferred destination that is full or rejects the copy.
func TestFallsBackToOtherDestination(t *testing.T) {
	first := fsm.Rank("of-a", []fsm.NodeID{"n2", "n3", "n4"})
	for name, tt := range map[string]struct {
		full    []fsm.NodeID
		refuses fsm.NodeID
		holders []fsm.NodeID
		asked   int
	}{
		"full":     {first[:1], "", []fsm.NodeID{"n1", first[1]}, 1},
		"refuses":  {nil, first[0], []fsm.NodeID{"n1", first[1]}, 2},
		"both":     {first[1:], first[0], []fsm.NodeID{"n1"}, 4},
		"all full": {first, "", []fsm.NodeID{"n1"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := &fakeCluster{state: stateWithCaches(t, "a n1"), alive: []fsm.NodeID{"n1", "n2", "n3", "n4"},
				full: tt.full, refuses: tt.refuses}
			withRepairer(t, w, func() { advance(3*time.Minute + time.Second) })
			if got := w.holders("a"); !slices.Equal(got, tt.holders) || w.requestCount() != tt.asked {
				t.Errorf("requests %v, holders %v; want holders %v", w.requests, got, tt.holders)
			}
		})
	}
}

// TestSecondNodeGetsCopies checks that a new node receives the blobs that had only one holder. A failed copy is
// retried; an evicted blob is not requested again.
func TestSecondNodeGetsCopies(t *testing.T) {
	for name, tt := range map[string]struct {
		fail  error
		asked int // within three minutes
		held  int
	}{
		"given":   {nil, 1, 2},
		"evicted": {fmt.Errorf("n1: %w", ErrNotHeld), 1, 1},
		"failed":  {errors.New("no response"), 4, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := &fakeCluster{state: stateWithCaches(t, "a n1"), alive: []fsm.NodeID{"n1"}, fail: tt.fail}
			withRepairer(t, w, func() {
				advance(30 * time.Second)
				w.setMembers([]fsm.NodeID{"n1", "n2"}, nil)
				advance(3 * time.Minute)
				if w.requestCount() != tt.asked || len(w.holders("a")) != tt.held {
					t.Errorf("unexpected requests %v or holders %v", w.requests, w.holders("a"))
				}
			})
		})
	}
}

// TestLoadChangeTriggersNoScan matters because gossip reports every change of load, and a check scans all retained
// builds.
func TestLoadChangeTriggersNoScan(t *testing.T) {
	both := []fsm.NodeID{"n1", "n2"}
	w := &fakeCluster{state: stateWithCaches(t, "k n1 n2"), alive: both}
	withRepairer(t, w, func() {
		for range 10 {
			w.setMembers(both, nil)
			advance(time.Second)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.stateReads != 1 {
			t.Errorf("the state was scanned %d times, want 1", w.stateReads)
		}
	})
}
