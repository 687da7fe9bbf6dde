package replication

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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

// fakeCluster implements the dependencies of a Repairer.
type fakeCluster struct {
	mu          sync.Mutex
	state       *fsm.State
	alive, left []fsm.NodeID
	full        []fsm.NodeID
	changed     chan struct{}
	changes     atomic.Int32 // checks under new conditions
	stateReads  int          // calls of currentState
	requests    []string
	copyErr     error
	failingNode fsm.NodeID // copies to this node fail
	evictedNode fsm.NodeID // this node has evicted everything
	bucket      fsm.NodeID // reachable from all nodes; empty if none
	duringCopy  func(Task) // may be nil
	proposeErr  error
}

func (cluster *fakeCluster) members() Members {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	m := Members{Planner: Planner{Alive: cluster.alive, Full: cluster.full}, Left: cluster.left, Changed: cluster.changed}
	if cluster.bucket != "" {
		m.Bucket, m.Uploaders = cluster.bucket, cluster.alive
	}
	return m
}

func (cluster *fakeCluster) files(_ context.Context, _ *Planner, changed bool) iter.Seq[File] {
	if changed {
		cluster.changes.Add(1)
	}
	return StateFiles(cluster.currentState())
}

func (cluster *fakeCluster) setMembers(alive, left []fsm.NodeID) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	cluster.alive, cluster.left = alive, left
	close(cluster.changed)
	cluster.changed = make(chan struct{})
}

func (cluster *fakeCluster) ask(_ context.Context, t Task) error {
	if cluster.duringCopy != nil {
		cluster.duringCopy(t)
	}
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	cluster.requests = append(cluster.requests, fmt.Sprintf("%s to %s", t.From, t.To))
	if t.From == cluster.evictedNode {
		return ErrNotHeld
	}
	if t.To == cluster.failingNode {
		return errors.New("write failed")
	}
	return cluster.copyErr
}

func (cluster *fakeCluster) propose(_ context.Context, commands []fsm.Command) error {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	if cluster.proposeErr != nil {
		return cluster.proposeErr
	}
	cluster.state, _ = fsm.Apply(cluster.state, cluster.state.Index()+1, 1, commands)
	return nil
}

func (cluster *fakeCluster) currentState() *fsm.State {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	cluster.stateReads++
	return cluster.state
}

func (cluster *fakeCluster) holders(key string) []fsm.NodeID {
	e, _ := cluster.currentState().Cache("r", []string{"repo"}, key, nil)
	return e.Blob.Holders
}

func (cluster *fakeCluster) requestCount() int {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	return len(cluster.requests)
}

func withRepairer(t *testing.T, cluster *fakeCluster, test func()) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cluster.changed = make(chan struct{})
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		repairer := Repairer{
			Members: cluster.members, Files: cluster.files, Copy: cluster.ask, Propose: cluster.propose,
			Patience: 10 * time.Minute, Every: time.Minute, Log: slog.New(slog.DiscardHandler),
		}
		wg.Go(func() {
			if err := repairer.Run(ctx); err != nil {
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
// Repairer.Patience.
func TestRepairAfterTimeout(t *testing.T) {
	cluster := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2", "n3"}}
	withRepairer(t, cluster, func() {
		cluster.setMembers([]fsm.NodeID{"n1", "n3"}, nil)
		advance(9 * time.Minute)
		if cluster.requestCount() != 0 {
			t.Fatalf("requests before the timeout = %v, want none", cluster.requests)
		}
		advance(2 * time.Minute)
		if got := cluster.holders("a"); !slices.Equal(got, []fsm.NodeID{"n1", "n3"}) {
			t.Errorf("holders = %v, want n1 and n3", got)
		}
		cluster.setMembers([]fsm.NodeID{"n1", "n2", "n3"}, nil)
		advance(time.Hour)
		if cluster.requestCount() != 1 {
			t.Errorf("requests = %v, want one", cluster.requests)
		}
	})
}

func TestNodeThatLeftIsReplacedImmediately(t *testing.T) {
	cluster := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2", "n3"}}
	withRepairer(t, cluster, func() {
		cluster.setMembers([]fsm.NodeID{"n1", "n3"}, []fsm.NodeID{"n2"})
		advance(time.Second)
		if got := cluster.holders("a"); !slices.Equal(got, []fsm.NodeID{"n1", "n3"}) {
			t.Errorf("holders = %v, want n1 and n3", got)
		}
	})
}

// TestFlappingNodeIsNotReplaced checks that the timeout restarts with each outage.
func TestFlappingNodeIsNotReplaced(t *testing.T) {
	cluster := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2", "n3"}}
	withRepairer(t, cluster, func() {
		for range 5 {
			cluster.setMembers([]fsm.NodeID{"n1", "n3"}, nil)
			advance(8 * time.Minute)
			cluster.setMembers([]fsm.NodeID{"n1", "n2", "n3"}, nil)
			advance(time.Minute)
		}
		if cluster.requestCount() != 0 {
			t.Errorf("requests = %v, want none", cluster.requests)
		}
	})
}

// TestFallsBackToOtherHolder checks that the second holder is asked immediately if the first has evicted the blob.
func TestFallsBackToOtherHolder(t *testing.T) {
	const bucket = fsm.NodeID("bucket:0123456789ab")
	cluster := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2", "n3"}, evictedNode: "n1"}
	withRepairer(t, cluster, func() { advance(time.Minute) })
	if cluster.requestCount() != 0 {
		t.Errorf("requests with two recorded holders = %v, want none", cluster.requests)
	}
	cluster.bucket = bucket
	withRepairer(t, cluster, func() { advance(30 * time.Second) })
	if got := cluster.holders("a"); !slices.Equal(got, []fsm.NodeID{"n2", bucket}) || cluster.requestCount() != 2 {
		t.Errorf("requests %v, holders %v; want two requests, and n2 and the bucket", cluster.requests, got)
	}
}

// A node that has evicted a file can get it again, for example from a job that saves the same cache.
func TestEvictedFileIsRequestedAgainAfterAChange(t *testing.T) {
	cluster := &fakeCluster{state: stateWithCaches(t, "a n1"), alive: []fsm.NodeID{"n1", "n2"}, evictedNode: "n1"}
	withRepairer(t, cluster, func() {
		advance(time.Hour)
		if cluster.requestCount() != 1 {
			t.Errorf("%d requests for an evicted file, want 1", cluster.requestCount())
		}
		cluster.mu.Lock()
		cluster.evictedNode = ""
		cluster.mu.Unlock()
		cluster.setMembers([]fsm.NodeID{"n1", "n3"}, nil)
		advance(time.Second)
	})
	if got := cluster.holders("a"); !slices.Equal(got, []fsm.NodeID{"n1", "n3"}) {
		t.Errorf("holders %v, want n1 and n3", got)
	}
}

// TestFallsBackToOtherDestination covers a preferred destination that is full or rejects the copy.
func TestFallsBackToOtherDestination(t *testing.T) {
	ranked := fsm.Rank("of-a", []fsm.NodeID{"n2", "n3", "n4"})
	for name, tt := range map[string]struct {
		full         []fsm.NodeID
		failingNode  fsm.NodeID
		holders      []fsm.NodeID
		wantRequests int
	}{
		"full":       {ranked[:1], "", []fsm.NodeID{"n1", ranked[1]}, 1},
		"copy fails": {nil, ranked[0], []fsm.NodeID{"n1", ranked[1]}, 2},
		"both":       {ranked[1:], ranked[0], []fsm.NodeID{"n1"}, 4},
		"all full":   {ranked, "", []fsm.NodeID{"n1"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := &fakeCluster{state: stateWithCaches(t, "a n1"), alive: []fsm.NodeID{"n1", "n2", "n3", "n4"},
				full: tt.full, failingNode: tt.failingNode}
			withRepairer(t, cluster, func() { advance(3*time.Minute + time.Second) })
			if got := cluster.holders("a"); !slices.Equal(got, tt.holders) || cluster.requestCount() != tt.wantRequests {
				t.Errorf("requests %v, holders %v; want holders %v", cluster.requests, got, tt.holders)
			}
		})
	}
}

// TestSecondNodeGetsCopies checks that a new node receives the blobs that had only one holder. A failed copy is
// retried; an evicted blob is not requested again.
func TestSecondNodeGetsCopies(t *testing.T) {
	for name, tt := range map[string]struct {
		fail         error
		wantRequests int // within three minutes
		wantHolders  int
	}{
		"copied":  {nil, 1, 2},
		"evicted": {fmt.Errorf("n1: %w", ErrNotHeld), 1, 1},
		"failed":  {errors.New("no response"), 4, 1},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := &fakeCluster{state: stateWithCaches(t, "a n1"), alive: []fsm.NodeID{"n1"}, copyErr: tt.fail}
			withRepairer(t, cluster, func() {
				advance(30 * time.Second)
				cluster.setMembers([]fsm.NodeID{"n1", "n2"}, nil)
				advance(3 * time.Minute)
				if cluster.requestCount() != tt.wantRequests || len(cluster.holders("a")) != tt.wantHolders {
					t.Errorf("unexpected requests %v or holders %v", cluster.requests, cluster.holders("a"))
				}
			})
		})
	}
}

// TestLoadChangeTriggersNoScan matters because gossip reports every change of load, and a check scans all retained
// builds.
func TestLoadChangeTriggersNoScan(t *testing.T) {
	both := []fsm.NodeID{"n1", "n2"}
	cluster := &fakeCluster{state: stateWithCaches(t, "k n1 n2"), alive: both}
	withRepairer(t, cluster, func() {
		for range 10 {
			cluster.setMembers(both, nil)
			advance(time.Second)
		}
		cluster.mu.Lock()
		defer cluster.mu.Unlock()
		if cluster.stateReads != 1 {
			t.Errorf("the state was scanned %d times, want 1", cluster.stateReads)
		}
	})
}

// The files of archived builds are read again only if the planner's answers may have changed.
func TestChangedConditionsAreReported(t *testing.T) {
	cluster := &fakeCluster{state: stateWithCaches(t, "a n1 n2"), alive: []fsm.NodeID{"n1", "n2"}}
	withRepairer(t, cluster, func() {
		want := func(when string, n int32) {
			t.Helper()
			if got := cluster.changes.Load(); got != n {
				t.Errorf("%s: %d checks under new conditions, want %d", when, got, n)
			}
		}
		advance(time.Hour)
		want("without changes", 1)
		cluster.setMembers([]fsm.NodeID{"n1"}, nil)
		advance(9 * time.Minute)
		want("after a holder failed", 2)
		advance(time.Hour)
		want("after it stopped counting", 3)
	})
}
