package peer

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// NearestFirst returns the holders of a blob in the order in which this node should try them.
func (c *Client) NearestFirst(holders []fsm.NodeID) []fsm.NodeID {
	snap, _ := c.cluster.Watch()
	return byDistance(holders, snap.Members, c.cluster.Self().Offer.Zone)
}

// byDistance returns a sorted copy of holders: live nodes in zone, other live nodes, the bucket, and then dead or
// unknown nodes. Those come last because a request to them takes long to fail.
func byDistance(holders []fsm.NodeID, members []cluster.Member, zone string) []fsm.NodeID {
	distance := func(id fsm.NodeID) int {
		if id.IsBucket() {
			return 2
		}
		at := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == string(id) })
		switch {
		case at < 0 || members[at].State != cluster.Alive:
			return 3
		case members[at].Offer.Zone == zone:
			return 0
		default:
			return 1
		}
	}
	sorted := slices.Clone(holders)
	slices.SortStableFunc(sorted, func(a, b fsm.NodeID) int { return cmp.Compare(distance(a), distance(b)) })
	return sorted
}
