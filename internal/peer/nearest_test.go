package peer_test

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/testing/peertest"
)

func TestNearestFirst(t *testing.T) {
	client := (&peertest.Cluster{Nodes: []peer.Member{
		{ID: "a", Alive: true, Zone: "here"}, {ID: "dead", Zone: "here"}, {ID: "far", Alive: true, Zone: "there"},
		{ID: "near", Alive: true, Zone: "here"}, {ID: "also", Alive: true, Zone: "here"},
	}}).Client(t)
	holders := []fsm.NodeID{"unknown", "dead", "bucket:b", "far", "near", "also"}
	want := []fsm.NodeID{"near", "also", "far", "bucket:b", "unknown", "dead"}
	if got := client.NearestFirst(holders); !slices.Equal(got, want) {
		t.Errorf("NearestFirst = %v, want %v", got, want)
	}
	if holders[0] != "unknown" {
		t.Error("NearestFirst modified its argument")
	}
}
