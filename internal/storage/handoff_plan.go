package storage

import (
	"maps"
	"slices"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// transfer is one copy of a file to another node or to the bucket.
type transfer struct {
	replication.Replica
	size int64
}

// handoffPlan is the result of comparing a store with the inventories of the nodes that stay.
type handoffPlan struct {
	transfers []transfer
	holders   map[string][]fsm.NodeID // by digest: the nodes that already have the file
	stranded  []blob.Info             // files that no node has or can take
}

func fileOf(kind fsm.BlobKind, f blob.Info) replication.File {
	return replication.File{Ref: fsm.BlobRef{Kind: kind}, Blob: fsm.Blob{Digest: f.Digest, Size: f.Size}}
}

// planHandoff asks the planner for one destination for each file that has fewer than the given number of copies. It
// assigns room in the order of files, and skips the transfers in tried.
func planHandoff(
	kind fsm.BlobKind, files []blob.Info, staying map[fsm.NodeID]inventory, tried map[replication.Replica]error, copies int,
) handoffPlan {
	planner := replication.Planner{
		Alive: slices.Sorted(maps.Keys(staying)), Room: map[fsm.NodeID]int64{},
		Failures: map[replication.Replica]int{}, MaxFailures: 1,
	}
	for replica := range tried {
		planner.Failures[replica]++
	}
	held := make(map[string][]fsm.NodeID)
	for _, id := range planner.Alive {
		planner.Room[id] = staying[id].Room
		for _, digest := range staying[id].Digests {
			held[digest] = append(held[digest], id)
		}
	}
	plan := handoffPlan{holders: make(map[string][]fsm.NodeID)}
	for _, info := range files {
		f := fileOf(kind, info)
		f.Holders = held[f.Digest]
		if len(f.Holders) > 0 {
			plan.holders[f.Digest] = f.Holders
		}
		if len(f.Holders) >= copies {
			continue
		}
		if to := planner.Destination(f); to != "" {
			plan.transfers = append(plan.transfers, transfer{f.On(to), f.Size})
		} else if planner.Level(f.Holders) == replication.Lost {
			plan.stranded = append(plan.stranded, info)
		}
	}
	return plan
}
