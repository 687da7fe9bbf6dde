package storage

import (
	"maps"
	"slices"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// transfer is one copy of a file to another node or to the bucket.
type transfer struct {
	digest string
	size   int64
	to     fsm.NodeID
}

// handoffPlan is the result of comparing a store with the inventories of the nodes that stay.
type handoffPlan struct {
	transfers []transfer
	holders   map[string][]fsm.NodeID // by digest: the nodes that already have the file
	stranded  []blob.Info             // files that no node has or can take
}

// planHandoff chooses one destination for each file that has fewer than the given number of copies. It assigns room in
// the order of files, and skips the transfers in tried.
func planHandoff(
	files []blob.Info, staying map[fsm.NodeID]peer.Inventory, tried map[transfer]error, copies int,
) handoffPlan {
	nodes := slices.Sorted(maps.Keys(staying))
	room := make(map[fsm.NodeID]int64)
	held := make(map[string][]fsm.NodeID)
	for _, id := range nodes {
		room[id] = staying[id].Room
		for _, digest := range staying[id].Digests {
			held[digest] = append(held[digest], id)
		}
	}
	plan := handoffPlan{holders: make(map[string][]fsm.NodeID)}
	for _, f := range files {
		holders := held[f.Digest]
		if len(holders) > 0 {
			plan.holders[f.Digest] = holders
		}
		if len(holders) >= copies {
			continue
		}
		ranked := fsm.Rank(f.Digest, nodes)
		i := slices.IndexFunc(ranked, func(id fsm.NodeID) bool {
			_, done := tried[transfer{f.Digest, f.Size, id}]
			return !done && !slices.Contains(holders, id) && room[id] >= blob.DiskUsage(f.Size)
		})
		if i >= 0 {
			room[ranked[i]] -= blob.DiskUsage(f.Size)
			plan.transfers = append(plan.transfers, transfer{f.Digest, f.Size, ranked[i]})
		} else if len(holders) == 0 {
			plan.stranded = append(plan.stranded, f)
		}
	}
	return plan
}

// movedHolders returns a blob's holders after the node from has left. confirmed are the holders that are known to have
// the blob; at most handoffCopies of them are needed.
func movedHolders(recorded []fsm.NodeID, from fsm.NodeID, confirmed []fsm.NodeID) []fsm.NodeID {
	holders := slices.DeleteFunc(slices.Clone(recorded), func(id fsm.NodeID) bool { return id == from })
	missing := slices.DeleteFunc(slices.Clone(confirmed), func(id fsm.NodeID) bool { return slices.Contains(holders, id) })
	listed := len(confirmed) - len(missing)
	return append(holders, missing[:min(len(missing), max(0, handoffCopies-listed))]...)
}
