package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/joblog"
)

// testCluster is a set of nodes with replicators, in virtual time.
type testCluster struct {
	t           *testing.T
	mu          sync.Mutex
	nodes       map[fsm.NodeID]*testNode
	ended       map[fsm.AttemptRef]bool        // attempts whose result is committed
	state       map[fsm.AttemptRef]fsm.SealLog // registered seals
	noLeader    bool                           // registration fails
	leaderDelay time.Duration                  // latency of a registration
	messages    int                            // messages between nodes

	bucket func(ctx context.Context, b fsm.Blob) (fsm.NodeID, error) // applies to nodes started later
}

type testNode struct {
	removed      atomic.Bool
	cluster      *testCluster
	id           fsm.NodeID
	dir          string
	replicas     *ReplicaStore
	sealed       *blob.Store
	replicator   *Replicator
	down         bool
	unresponsive bool          // alive in gossip, but requests fail
	delay        time.Duration // latency of a response
	oldRelease   bool          // does not know syncOffset
	stop         func()
}

func withCluster(t *testing.T, test func(cluster *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cluster := &testCluster{t: t, nodes: map[fsm.NodeID]*testNode{}, ended: map[fsm.AttemptRef]bool{},
			state: map[fsm.AttemptRef]fsm.SealLog{}}
		defer func() {
			for _, n := range cluster.nodes {
				n.stop()
			}
		}()
		test(cluster)
	})
}

func (cluster *testCluster) add(ids ...fsm.NodeID) {
	cluster.t.Helper()
	for _, id := range ids {
		n := &testNode{cluster: cluster, id: id, dir: cluster.t.TempDir()}
		cluster.nodes[id] = n
		n.start()
	}
}

func (n *testNode) start() {
	t := n.cluster.t
	t.Helper()
	var err error
	if n.replicas, err = OpenReplicaStore(filepath.Join(n.dir, "copies")); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	n.sealed, err = blob.Open(blob.Config{Dir: filepath.Join(n.dir, "logs"), Suffix: ".log.zst"}, log)
	if err != nil {
		t.Fatal(err)
	}
	n.replicator, err = NewReplicator(Config{Self: n.id, Peers: n, Shelf: n.replicas, Sealed: n.sealed,
		Register: n.cluster.register, Bucket: n.cluster.bucket, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := n.replicator.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	n.stop = func() { cancel(); wg.Wait() }
	n.setDown(false)
}

func (n *testNode) setDown(down bool) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	n.down = down
}

// kill stops a node. Gossip notices immediately.
func (n *testNode) kill() {
	n.setDown(true)
	n.stop()
}

func (n *testNode) setResponding(responding bool) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	n.unresponsive = !responding
}

// locked runs f under the cluster's lock. Tests use it for the fields that running replicators use too: the passing of
// virtual time does not order memory accesses.
func (cluster *testCluster) locked(f func()) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	f()
}

var errDown = errors.New("unavailable")

func (n *testNode) reach(id fsm.NodeID) (*testNode, error) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	n.cluster.messages++
	other := n.cluster.nodes[id]
	if n.down || other.down || other.unresponsive {
		return nil, errDown
	}
	return other, nil
}

// Alive implements Peers.
func (n *testNode) Alive() (list []fsm.NodeID) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	for id, other := range n.cluster.nodes {
		if id != n.id && !other.down {
			list = append(list, id)
		}
	}
	return list
}

func (n *testNode) HasLeft(id fsm.NodeID) bool { return n.cluster.nodes[id].removed.Load() }

// Tell implements Peers.
func (n *testNode) Tell(ctx context.Context, id fsm.NodeID, chunks []Chunk) (Response, error) {
	other, err := n.reach(id)
	if err != nil {
		return Response{}, err
	}
	var delay time.Duration
	n.cluster.locked(func() { delay = other.delay })
	if delay > 0 && !backoff.Sleep(ctx, delay) {
		return Response{}, ctx.Err()
	}
	if other.oldRelease { // it appends every chunk, and ignores data at a negative offset
		chunks = slices.Clone(chunks)
		for i := range chunks {
			if chunks[i].Offset == syncOffset {
				chunks[i].Offset--
			}
		}
	}
	return other.replicator.Receive(ctx, n.id, chunks)
}

// Fetch implements Peers.
func (n *testNode) Fetch(_ context.Context, id fsm.NodeID, req FetchRequest) (io.ReadCloser, error) {
	other, err := n.reach(id)
	if err != nil {
		return nil, err
	}
	return other.replicas.Open(n.id, req)
}

// Give implements Peers.
func (n *testNode) Give(ctx context.Context, id fsm.NodeID, b fsm.Blob) error {
	other, err := n.reach(id)
	if err != nil {
		return err
	}
	f, _, err := n.sealed.Open(b.Digest)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	_, _, err = other.sealed.Put(ctx, f, 1<<30)
	return err
}

func (cluster *testCluster) register(_ context.Context, seals []fsm.SealLog) ([]error, error) {
	var delay time.Duration
	cluster.locked(func() { delay = cluster.leaderDelay })
	time.Sleep(delay)
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	if cluster.noLeader {
		return nil, errDown
	}
	results := make([]error, len(seals))
	for i, s := range seals {
		old, ok := cluster.state[s.Ref]
		switch {
		case !cluster.ended[s.Ref]:
			results[i] = fsm.ErrNotEnded
		case !ok || s.Bytes >= old.Bytes:
			cluster.state[s.Ref] = s
		}
	}
	return results, nil
}

func (cluster *testCluster) end(ref fsm.AttemptRef) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	cluster.ended[ref] = true
}

// registered returns the registered seal of a log.
func (cluster *testCluster) registered(ref fsm.AttemptRef) (fsm.SealLog, bool) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	s, ok := cluster.state[ref]
	return s, ok
}

// attempt is an attempt whose log a node is writing.
type attempt struct {
	ref  fsm.AttemptRef
	path string
	w    *joblog.Writer
}

func (n *testNode) startAttempt(build fsm.BuildID) *attempt {
	n.cluster.t.Helper()
	a := &attempt{ref: fsm.AttemptRef{Job: fsm.JobID{Build: build, Seq: 1}, N: 1, Token: fsm.Token{Index: uint64(build)}}}
	a.path = filepath.Join(n.dir, fmt.Sprintf("log-%d", build))
	var err error
	if a.w, err = joblog.Create(a.path, 0); err != nil {
		n.cluster.t.Fatal(err)
	}
	n.replicator.Watch(a.ref, a.path)
	return a
}

func (n *testNode) finish(a *attempt) {
	n.cluster.t.Helper()
	if err := a.w.Close(); err != nil {
		n.cluster.t.Fatal(err)
	}
	n.replicator.Over(a.ref, a.path)
}

// replicaOf returns the longest replica of a log on a live node other than except.
func (cluster *testCluster) replicaOf(a *attempt, except fsm.NodeID) (text string, at fsm.NodeID) {
	cluster.t.Helper()
	for id, n := range cluster.nodes {
		if replica, ok := n.replicas.Find(a.ref.Job, a.ref.N); ok && id != except && !n.down {
			data, err := os.ReadFile(replica.Path)
			if err != nil {
				cluster.t.Fatal(err)
			}
			if len(data) > len(text) || at == "" {
				text, at = string(data), id
			}
		}
	}
	return text, at
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// checkSealed checks that the seal is registered with exactly the given holders, and that each has the whole log.
func (cluster *testCluster) checkSealed(ref fsm.AttemptRef, lines int, holders ...fsm.NodeID) {
	cluster.t.Helper()
	s, ok := cluster.registered(ref)
	if !ok {
		cluster.t.Fatalf("%s: not registered", ref)
	}
	if !slices.Equal(slices.Sorted(slices.Values(s.Log.Holders)), holders) {
		cluster.t.Errorf("%s: held by %v, want %v", ref, s.Log.Holders, holders)
	}
	for _, id := range s.Log.Holders {
		if err := cluster.nodes[id].sealed.Verify(cluster.t.Context(), s.Log.Digest, s.Log.Size); err != nil {
			cluster.t.Errorf("%s at %s: %v", ref, id, err)
			continue
		}
		if n := len(cluster.sealedLines(id, s.Log)); n != lines {
			cluster.t.Errorf("%s at %s: %d lines, want %d", ref, id, n, lines)
		}
	}
}

// sealedLines returns the lines of a sealed log on a node.
func (cluster *testCluster) sealedLines(id fsm.NodeID, log fsm.Blob) (lines []string) {
	cluster.t.Helper()
	r, err := joblog.OpenSealed(filepath.Join(cluster.nodes[id].dir, "logs", log.Digest+".log.zst"), 0)
	if err != nil {
		cluster.t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	for {
		line, err := r.Next()
		if errors.Is(err, io.EOF) {
			return lines
		}
		if err != nil {
			cluster.t.Fatal(err)
		}
		lines = append(lines, line.Text)
	}
}

func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
