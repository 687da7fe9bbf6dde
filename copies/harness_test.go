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
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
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
	cluster      *testCluster
	id           fsm.NodeID
	dir          string
	replicas     *ReplicaStore
	sealed       *blob.Store
	replicator   *Replicator
	down         bool
	unresponsive bool          // alive in gossip, but requests fail
	delay        time.Duration // latency of a response
	stop         func()
}

func withCluster(t *testing.T, test func(l *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &testCluster{t: t, nodes: map[fsm.NodeID]*testNode{}, ended: map[fsm.AttemptRef]bool{},
			state: map[fsm.AttemptRef]fsm.SealLog{}}
		defer func() {
			for _, n := range l.nodes {
				n.stop()
			}
		}()
		test(l)
	})
}

func (l *testCluster) add(ids ...fsm.NodeID) {
	l.t.Helper()
	for _, id := range ids {
		n := &testNode{cluster: l, id: id, dir: l.t.TempDir()}
		l.nodes[id] = n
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

// Tell implements Peers.
func (n *testNode) Tell(ctx context.Context, id fsm.NodeID, chunks []Chunk) (Response, error) {
	other, err := n.reach(id)
	if err != nil {
		return Response{}, err
	}
	time.Sleep(other.delay)
	return other.replicator.Receive(ctx, n.id, chunks)
}

// Fetch implements Peers.
func (n *testNode) Fetch(_ context.Context, id fsm.NodeID, want FetchRequest) (io.ReadCloser, error) {
	other, err := n.reach(id)
	if err != nil {
		return nil, err
	}
	return other.replicas.Open(n.id, want)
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

func (l *testCluster) register(_ context.Context, seals []fsm.SealLog) ([]error, error) {
	time.Sleep(l.leaderDelay)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.noLeader {
		return nil, errDown
	}
	results := make([]error, len(seals))
	for i, s := range seals {
		old, ok := l.state[s.Ref]
		switch {
		case !l.ended[s.Ref]:
			results[i] = fsm.ErrNotEnded
		case !ok || s.Bytes >= old.Bytes:
			l.state[s.Ref] = s
		}
	}
	return results, nil
}

func (l *testCluster) end(ref fsm.AttemptRef) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended[ref] = true
}

// registered returns the registered seal of a log.
func (l *testCluster) registered(ref fsm.AttemptRef) (fsm.SealLog, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, ok := l.state[ref]
	return s, ok
}

// attempt is an attempt whose log a node is writing.
type attempt struct {
	ref  fsm.AttemptRef
	path string
	w    *joblog.Writer
}

func (n *testNode) begin(build fsm.BuildID) *attempt {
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
func (l *testCluster) replicaOf(a *attempt, except fsm.NodeID) (text string, at fsm.NodeID) {
	l.t.Helper()
	for id, n := range l.nodes {
		if c, ok := n.replicas.Find(a.ref.Job, a.ref.N); ok && id != except && !n.down {
			data, err := os.ReadFile(c.Path)
			if err != nil {
				l.t.Fatal(err)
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

// wantSealed checks that the seal is registered with exactly the given holders, and that each has the whole log.
func (l *testCluster) wantSealed(ref fsm.AttemptRef, lines int, holders ...fsm.NodeID) {
	l.t.Helper()
	s, ok := l.registered(ref)
	if !ok {
		l.t.Fatalf("%s: not registered", ref)
	}
	if !slices.Equal(slices.Sorted(slices.Values(s.Log.Holders)), holders) {
		l.t.Errorf("%s: held by %v, want %v", ref, s.Log.Holders, holders)
	}
	for _, id := range s.Log.Holders {
		if err := l.nodes[id].sealed.Verify(l.t.Context(), s.Log.Digest, s.Log.Size); err != nil {
			l.t.Errorf("%s at %s: %v", ref, id, err)
			continue
		}
		if n := len(l.sealedLines(id, s.Log)); n != lines {
			l.t.Errorf("%s at %s: %d lines, want %d", ref, id, n, lines)
		}
	}
}

// sealedLines returns the lines of a sealed log on a node.
func (l *testCluster) sealedLines(id fsm.NodeID, log fsm.Blob) (lines []string) {
	l.t.Helper()
	r, err := joblog.OpenSealed(filepath.Join(l.nodes[id].dir, "logs", log.Digest+".log.zst"), 0)
	if err != nil {
		l.t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	for {
		line, err := r.Next()
		if errors.Is(err, io.EOF) {
			return lines
		}
		if err != nil {
			l.t.Fatal(err)
		}
		lines = append(lines, line.Text)
	}
}

func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
