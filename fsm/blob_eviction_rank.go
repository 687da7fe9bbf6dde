package fsm

// This file decides in which order a full store evicts its blobs.

import "slices"

// blobOwner describes the most trusted reference to a blob.
type blobOwner struct {
	level int  // index of storeShares
	live  bool // an unfinished build still needs the blob
}

// storeShares holds the percentage of a store that is protected from lower trust levels: for forks, for the level
// TrustRepository and for TrustProtected. The shares leave room for forks even if the store is always full.
var storeShares = [...]int64{0, 25, 50}

var poolLevels = [poolCount]int{poolForks: 0, poolChanges: 1, poolRefs: 1, poolProtected: 2}

func (o blobOwner) rank() int {
	if o.live {
		return 2*o.level + 1
	}
	return 2 * o.level
}

// EvictionRanks ranks the caches, checkpoints and artifacts in a store of budget bytes, by digest. Lower ranks are
// evicted first, and a blob that is absent has rank 0. stored must be sorted, least recently used first.
//
// Each trust level keeps its most recently used blobs up to its share of the store, and those that its unfinished
// builds need. The blobs of archived builds have no rank, and on a node without the Raft log, none has.
func (s *State) EvictionRanks(stored []Blob, budget int64) map[string]int {
	owners, ranks := s.blobOwners(), make(map[string]int)
	var used [len(storeShares)]int64
	for _, b := range slices.Backward(stored) {
		owner := owners[b.Digest]
		used[owner.level] += b.Size
		if owner.live || used[owner.level]*100 <= budget*storeShares[owner.level] {
			ranks[b.Digest] = owner.rank()
		}
	}
	return ranks
}

func (s *State) blobOwners() map[string]blobOwner {
	p, owners := s.policy(), make(map[string]blobOwner)
	add := func(b Blob, from pool, live bool) {
		old := owners[b.Digest]
		owners[b.Digest] = blobOwner{level: max(old.level, poolLevels[from]), live: old.live || live}
	}
	for e := range values(s.caches) {
		add(e.Blob, p.cachePool(e), false)
	}
	for r := range values(s.results) {
		if r.Artifacts != nil && !r.expired(s.now) {
			add(r.Artifacts.Archive, r.pool(), false)
		}
	}
	for b := range s.Builds(0) {
		from, live := poolOf(p.trust(b), ""), !b.Status.Terminal()
		for j := range s.Jobs(b.ID) {
			for _, c := range j.Checkpoints {
				if live || len(j.KeptCheckpoints(s.now)) > 0 {
					add(c.Blob, from, live)
				}
			}
			for i := range j.Attempts {
				if a := j.Attempts[i].Artifacts; a != nil && !s.Expired(j.ID, a, s.now) {
					add(a.Archive, from, live)
				}
			}
		}
	}
	return owners
}
