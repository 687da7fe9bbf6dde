package peer

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// NearestFirst returns the holders of a blob in the order in which this node should try them: live nodes in its
// zone, other live nodes, the bucket, and then dead or unknown nodes, because a request to those takes long to fail.
func (c *Client) NearestFirst(holders []fsm.NodeID) []fsm.NodeID {
	members := make(map[fsm.NodeID]Member)
	for _, m := range c.cluster.Members() {
		members[m.ID] = m
	}
	zone := members[c.Self()].Zone
	distance := func(id fsm.NodeID) int {
		switch {
		case id.IsBucket():
			return 2
		case !members[id].Alive:
			return 3
		case members[id].Zone == zone:
			return 0
		default:
			return 1
		}
	}
	sorted := slices.Clone(holders)
	slices.SortStableFunc(sorted, func(a, b fsm.NodeID) int { return cmp.Compare(distance(a), distance(b)) })
	return sorted
}
