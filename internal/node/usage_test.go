package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// The test uses virtual time.
func TestUsageIsGossipedOnlyIfNeeded(t *testing.T) {
	member := func(state cluster.State, version uint32) cluster.Member {
		return cluster.Member{State: state, Offer: cluster.NodeInfo{State: version}}
	}
	synctest.Test(t, func(t *testing.T) {
		var gossiped cluster.Load
		var other cluster.Member
		changes, memory := 0, int64(0)
		g := &gossipedLoad{
			members: func() []cluster.Member { return []cluster.Member{member(cluster.Alive, fsm.StateVersion), other} },
			publish: func(l cluster.Load) {
				if l != gossiped {
					gossiped = l
					changes++
				}
			},
		}
		// want sends heartbeats for 30 s, each with another usage.
		want := func(when string, wantChanges int, wantUsage bool) {
			t.Helper()
			changes = 0
			for range 15 {
				memory += 1 << 30
				g.recordUsage(link.Load{Memory: memory})
				time.Sleep(2 * time.Second)
			}
			if changes != wantChanges || (usageOf(gossiped) != nil) != wantUsage {
				t.Errorf("%s: %d changes to %+v, want %d", when, changes, gossiped, wantChanges)
			}
			if got := g.current().Memory; got != memory {
				t.Errorf("%s: the metrics get %d bytes, want %d", when, got, memory)
			}
		}
		want("rejected by the leader", 2, true)
		g.accepted.Store(true)
		want("accepted", 1, false)
		want("later", 0, false)
		other = member(cluster.Alive, 10)
		want("with an earlier release", 3, true)
		other = member(cluster.Stopped, 10)
		want("after that node has stopped", 1, false)
	})
}

// The test uses virtual time.
func TestUsageIsFetchedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fetches := 0
		cache := usageCache{fetch: func() map[fsm.NodeID]api.NodeUsage {
			fetches++
			return nil
		}}
		for range 30 {
			cache.get()
			time.Sleep(100 * time.Millisecond)
		}
		if fetches != 3 {
			t.Errorf("%d fetches in 3 s, want 3", fetches)
		}
	})
}
