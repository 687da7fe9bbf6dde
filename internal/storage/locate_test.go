package storage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/replication"
	"github.com/codepr/narwhal/internal/testing/peertest"
)

// clusterFixture is the storage of node a, with the routes of the live voters b and c.
type clusterFixture struct {
	*serverFixture
	b, c    *http.ServeMux
	state   *fsm.State
	planner replication.Planner
}

// newClusterFixture adds a node without the Raft log for each of the handlers in more.
func newClusterFixture(t *testing.T, more ...http.Handler) *clusterFixture {
	f := &clusterFixture{serverFixture: newServerFixture(t), b: http.NewServeMux(), c: http.NewServeMux(), state: fsm.New()}
	f.planner.Alive = []fsm.NodeID{"a", "b", "c"}
	cluster := &peertest.Cluster{Handlers: map[fsm.NodeID]http.Handler{"a": f.mux, "b": f.b, "c": f.c}}
	for _, id := range f.planner.Alive {
		cluster.Nodes = append(cluster.Nodes, peer.Member{ID: id, Alive: true, InLog: true})
	}
	for i, handler := range more {
		id := fsm.NodeID(fmt.Sprint("n", i))
		cluster.Handlers[id], f.planner.Alive = handler, append(f.planner.Alive, id)
		cluster.Nodes = append(cluster.Nodes, peer.Member{ID: id, Alive: true})
	}
	var err error
	if f.History, err = history.Open(t.TempDir(), nil, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	f.cfg.Logs.Retention, f.cfg.Repair.ScrubInterval = time.Hour, time.Hour
	f.deps.Peers, f.Segments.Store = cluster.Client(t), f.History.Files()
	for _, store := range []*Store{&f.Bundles, &f.Segments} {
		store.self, store.peers = "a", f.deps.Peers
	}
	f.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	return f
}

func (f *clusterFixture) apply(c fsm.Command) fsm.Result {
	f.t.Helper()
	var results []fsm.Result
	c.At = time.Now()
	f.state, results = fsm.Apply(f.state, f.state.Index()+1, 1, []fsm.Command{c})
	if results[0].Err != nil {
		f.t.Fatal(results[0].Err)
	}
	return results[0]
}

// push adds a finished build whose bundle has the given holders, and archives all earlier builds. It returns the
// bundle's digest.
func (f *clusterFixture) push(holders ...fsm.NodeID) string {
	f.t.Helper()
	n := f.state.Index()
	commit := fsm.Commit{Repo: "acme/api", SHA: fmt.Sprintf("%040x", n), Bundle: fmt.Sprintf("%064x", n), Holders: holders}
	id := f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.SHA, Commit: commit}}).Build
	f.apply(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id}})
	if _, err := history.NewArchiver(history.ArchiverConfig{
		Store: f.History, State: func() *fsm.State { return f.state }, Window: 1, Now: time.Now,
		Log:       slog.New(slog.DiscardHandler),
		Replicate: func(context.Context, *fsm.Segment) error { return nil },
		Propose:   func(_ context.Context, c fsm.Command) error { return f.apply(c).Err },
	}).Archive(f.t.Context()); err != nil {
		f.t.Fatal(err)
	}
	return commit.Bundle
}

func (f *clusterFixture) wantSingleCopies(wantSingle int, wantChecked bool) {
	f.t.Helper()
	f.census.until = time.Time{}
	if single, checked := f.singleCopies(f.t.Context(), f.planner, f.state); single != wantSingle || checked != wantChecked {
		f.t.Errorf("%d files have one copy, checked: %t; want %d, %t", single, checked, wantSingle, wantChecked)
	}
}

func holdsAll(_ context.Context, r heldRequest) ([]string, error) { return r.Digests, nil }

func holdsNone(context.Context, heldRequest) ([]string, error) { return nil, nil }

// A node of release 9c40280 cannot be asked for its files, and a frozen one does not respond.
func TestHolderThatCannotBeAskedStillCounts(t *testing.T) {
	f := newClusterFixture(t)
	heldCall.Handle(f.c, holdsNone)
	f.push("b", "gone")
	f.wantSingleCopies(1, false)
	heldCall.Handle(f.b, holdsNone)
	f.wantSingleCopies(0, true)
}

// A node of release b1312b20 responds that it holds no segment, but lists its segments in its inventory.
func TestSegmentsOnAnOlderNodeCount(t *testing.T) {
	f := newClusterFixture(t)
	f.push("b", "c")
	f.push("b", "c")
	var listed inventory
	for _, mux := range []*http.ServeMux{f.b, f.c} {
		heldCall.Handle(mux, holdsNone)
		inventoryCall.Handle(mux, func(context.Context, string) (inventory, error) { return listed, nil })
	}
	f.wantSingleCopies(1, true)
	listed.Digests = []string{f.state.Manifest().Segments[0].Digest, "another"}
	f.wantSingleCopies(0, true)
}

// A long history cannot be checked within one status request.
func TestCountContinuesWhereItStopped(t *testing.T) {
	f := newClusterFixture(t)
	older, newer := f.push("b", "gone"), f.push("b", "gone")
	f.push("b", "c")
	var mu sync.Mutex
	var asked []string
	heldCall.Handle(f.b, holdsAll)
	heldCall.Handle(f.c, func(_ context.Context, r heldRequest) ([]string, error) {
		mu.Lock()
		defer mu.Unlock()
		if r.Kind == fsm.BlobBundle {
			if asked = append(asked, r.Digests...); len(asked) == 2 {
				return nil, errors.New("too slow")
			}
		}
		return r.Digests, nil
	})
	f.wantSingleCopies(1, false)
	f.wantSingleCopies(0, true)
	f.wantSingleCopies(0, true)
	f.planner.Alive = append(f.planner.Alive, "d")
	f.wantSingleCopies(0, true)
	if want := []string{newer, older, older}; !slices.Equal(asked, want) {
		t.Errorf("asked for %q, want %q", asked, want)
	}
}

// The census counts a copy that the state does not record, so the repair must use it too.
func TestUnrecordedCopyIsRepaired(t *testing.T) {
	for _, recorded := range [][]fsm.NodeID{{"gone", "removed"}, {"b", "removed"}} {
		f := newClusterFixture(t)
		heldCall.Handle(f.b, holdsNone)
		heldCall.Handle(f.c, holdsAll)
		digest := f.push(recorded...)
		f.planner.Lacking = map[replication.Replica]bool{{Store: fsm.BlobBundle, Digest: digest, Node: "b"}: true}
		s := search{Storage: f.Storage, planner: &f.planner, state: f.state, match: f.planner.NeedsCopy}
		var sources []fsm.NodeID
		for file := range s.recent(t.Context()) {
			if task, ok := f.planner.Next(file); ok {
				sources = append(sources, task.From)
			}
		}
		if !slices.Equal(sources, []fsm.NodeID{"c"}) {
			t.Errorf("with holders %v: copies from %v, want one from c", recorded, sources)
		}
	}
}

// The test uses virtual time.
func TestFrozenHolderDelaysAPushOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClusterFixture(t)
		digest, _, err := f.Bundles.Put(t.Context(), strings.NewReader("bundle"), maxBundleSize)
		if err != nil {
			t.Fatal(err)
		}
		thaw := make(chan struct{})
		defer close(thaw)
		f.b.HandleFunc("/", func(http.ResponseWriter, *http.Request) { <-thaw })
		heldCall.Handle(f.c, holdsAll)
		start := time.Now()
		holders, err := f.Bundles.Replicate(t.Context(), fsm.Blob{Digest: digest, Holders: []fsm.NodeID{"b", "c"}})
		if took := time.Since(start); err != nil || !slices.Equal(holders, []fsm.NodeID{"a", "c"}) || took > 5*time.Second {
			t.Errorf("holders %v after %s, error %v; want a and c within 5 s", holders, took, err)
		}
	})
}
