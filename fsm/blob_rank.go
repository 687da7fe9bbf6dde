package fsm

import (
	"cmp"
	"hash/fnv"
	"slices"
)

// Rank orders nodes for a key by rendezvous hashing (Thaler and Ravishankar, 1998). Keys are spread evenly over the
// nodes, and few of them move when a node joins or leaves.
func Rank(key string, nodes []NodeID) []NodeID {
	weights := make(map[NodeID]uint64, len(nodes))
	for _, id := range nodes {
		h := fnv.New64a()
		_, _ = h.Write([]byte(key + string(id))) // never fails
		weights[id] = h.Sum64()
	}
	return slices.SortedFunc(slices.Values(nodes), func(a, b NodeID) int {
		return cmp.Or(cmp.Compare(weights[b], weights[a]), cmp.Compare(a, b))
	})
}

// LogKey returns the key for Rank that selects the nodes that replicate an attempt's log.
func LogKey(job JobID, attempt int) string { return AttemptRef{Job: job, N: attempt}.String() }
