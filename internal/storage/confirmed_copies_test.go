package storage

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// archiveFixture is a cluster of 50 nodes that records the requests for bundles.
type archiveFixture struct {
	*clusterFixture
	confirmed confirmedCopies
	onRequest func(fsm.NodeID) // may be nil

	mu      sync.Mutex
	holders map[string][]fsm.NodeID // by digest
	asked   map[string]int          // the number of nodes, by digest
}

func newArchiveFixture(t *testing.T) *archiveFixture {
	f := &archiveFixture{confirmed: confirmedCopies{}, holders: map[string][]fsm.NodeID{}, asked: map[string]int{}}
	var more []http.Handler
	for i := range 47 {
		mux := http.NewServeMux()
		f.serve(mux, fsm.NodeID(fmt.Sprint("n", i)))
		more = append(more, mux)
	}
	f.clusterFixture = newClusterFixture(t, more...)
	f.serve(f.b, "b")
	f.serve(f.c, "c")
	return f
}

func (f *archiveFixture) serve(mux *http.ServeMux, node fsm.NodeID) {
	heldCall.Handle(mux, func(_ context.Context, r heldRequest) ([]string, error) {
		if r.Kind == replication.Segment {
			return r.Digests, nil
		}
		if f.onRequest != nil {
			f.onRequest(node)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		return slices.DeleteFunc(r.Digests, func(digest string) bool {
			f.asked[digest]++
			return !slices.Contains(f.holders[digest], node)
		}), nil
	})
}

// pushRepaired adds a build whose second holder is gone. The other copy is on the node with the given rank.
func (f *archiveFixture) pushRepaired(holder fsm.NodeID, rank int) (digest string) {
	digest = f.push(holder, "gone")
	others := slices.DeleteFunc(slices.Clone(f.planner.Alive), func(id fsm.NodeID) bool {
		return id == holder || id == "a" // the fixture stores no files on this node
	})
	f.holders[digest] = []fsm.NodeID{holder, fsm.Rank(digest, others)[rank]}
	return digest
}

// check is the first check of the repair after a change of membership. It returns the digests that need a copy.
func (f *archiveFixture) check(p replication.Planner) (digests []string) {
	clear(f.asked)
	s := search{Storage: f.Storage, planner: &p, state: f.state, match: p.NeedsCopy, confirmed: f.confirmed}
	for file := range s.incomplete(f.t.Context(), map[string]bool{}) {
		digests = append(digests, file.Digest)
	}
	return digests
}

func TestLikelyHoldersAreAskedFirst(t *testing.T) {
	f := newArchiveFixture(t)
	likely := f.pushRepaired("b", 0)
	unlikely := f.pushRepaired("c", 40)
	f.push("b", "c")
	if got := f.check(f.planner); len(got) > 0 {
		t.Errorf("%d files need a copy, want none", len(got))
	}
	if f.asked[likely] > 1+likelyDestinations || f.asked[unlikely] != 49 {
		t.Errorf("%d and %d other nodes were asked, want a few and all", f.asked[likely], f.asked[unlikely])
	}

}

func TestChangeOfMembershipAsksOnlyForAffectedFiles(t *testing.T) {
	f := newArchiveFixture(t)
	const second = fsm.NodeID("n1")
	affected, other := f.push("b", "gone"), f.push("c", "gone")
	f.holders[affected], f.holders[other] = []fsm.NodeID{"b", second}, []fsm.NodeID{"c", "n2"}
	f.push("b", "c")
	f.check(f.planner)
	if got := f.check(replication.Planner{Alive: append(f.planner.Alive, "new")}); len(got)+len(f.asked) > 0 {
		t.Errorf("after a join, %v need a copy, and %v were requested", got, f.asked)
	}

	f.holders[affected] = []fsm.NodeID{"b"}
	rest := slices.DeleteFunc(slices.Clone(f.planner.Alive), func(id fsm.NodeID) bool { return id == second })
	mayReturn := func(id fsm.NodeID) bool { return id == second }
	if got := f.check(replication.Planner{Alive: rest, MayReturn: mayReturn}); len(got)+len(f.asked) > 0 {
		t.Errorf("while a holder may return, %v need a copy, and %v were requested", got, f.asked)
	}
	for range 2 { // a file that lacks a copy is not confirmed
		if got := f.check(replication.Planner{Alive: rest}); !slices.Equal(got, []string{affected}) || len(f.asked) != 1 {
			t.Errorf("after a holder is gone, %v need a copy, and %v were requested; want only %s", got, f.asked, affected)
		}
	}
}

// One copy is enough only while one node is alive.
func TestConfirmationEndsWithItsTarget(t *testing.T) {
	f := newArchiveFixture(t)
	digest := f.push("gone")
	f.holders[digest] = []fsm.NodeID{"b"}
	f.push("b", "c")
	f.check(replication.Planner{Alive: []fsm.NodeID{"b"}})
	if got := f.check(f.planner); !slices.Equal(got, []string{digest}) {
		t.Errorf("%v need a copy, want %s", got, digest)
	}
}

// No node responds until 40 have a request.
func TestOtherNodesAreAskedAtOnce(t *testing.T) {
	f := newArchiveFixture(t)
	digest := f.pushRepaired("b", 40)
	f.push("b", "c")
	likely := likelyHolders(fsm.Blob{Digest: digest, Holders: []fsm.NodeID{"b"}}, f.planner.Alive)
	var waiting atomic.Int32
	ready, release := context.WithCancel(t.Context())
	defer release()
	f.onRequest = func(node fsm.NodeID) {
		if slices.Contains(likely, node) {
			return
		}
		if waiting.Add(1) == 40 {
			release()
		}
		<-ready.Done()
	}
	if got := f.check(f.planner); len(got) > 0 {
		t.Errorf("%v need a copy, want none", got)
	}
}

func TestCopyOnAFullDiskIsCheckedAgain(t *testing.T) {
	f := newArchiveFixture(t)
	digest := f.push("b", "gone")
	f.holders[digest] = []fsm.NodeID{"b", "n1"}
	f.push("b", "c")
	f.check(f.planner)
	f.check(replication.Planner{Alive: f.planner.Alive, Full: []fsm.NodeID{"n1"}})
	f.holders[digest] = []fsm.NodeID{"b"} // n1 has evicted it, and has space again
	if got := f.check(f.planner); !slices.Equal(got, []string{digest}) {
		t.Errorf("%v need a copy, want %s", got, digest)
	}
}
