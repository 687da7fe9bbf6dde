package packstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	// An entry is dropped if its job has not used it for maxIdle. A job that adds nothing still records its hits if its
	// index is older than refreshAfter.
	maxIdle      = 7 * 24 * time.Hour
	refreshAfter = 24 * time.Hour
	// minMerge is the number of small or sparsely used packs at which a job copies their entries into a new one.
	minMerge = 4
	// saveWait limits the time that a job's result waits for fetches.
	saveWait = 2 * time.Second
)

// save writes the job's next index, and then deletes what that replaces.
func (s *Store) save() error {
	ctx, cancel := context.WithTimeout(s.ctx, saveWait)
	defer cancel()
	if len(s.used) == 0 {
		return nil
	}
	var own []*loadedIndex
	if s.await(ctx, &s.loading) { // otherwise the next job merges the old indexes with the new one
		own = slices.DeleteFunc(slices.Clone(s.indexes), func(x *loadedIndex) bool { return !x.Own })
	}
	if len(s.added) == 0 && (len(own) == 0 || len(own) == 1 && own[0].age() < refreshAfter) {
		return nil
	}
	now := time.Now().Unix()
	for _, x := range own {
		now = max(now, x.Saved+1)
	}
	entries := s.liveEntries(own, now)
	s.merge(ctx, entries, now)
	if err := s.sealPack(); err != nil {
		return err
	}
	next := s.newIndex(entries, now)
	if err := s.saveIndex(next); err != nil {
		return err
	}
	return s.deleteReplaced(own, next)
}

// liveEntries returns the entries of the job's own packs that are still of use. It does not copy those of other jobs.
func (s *Store) liveEntries(own []*loadedIndex, now int64) map[digest]entry {
	entries, isOwn := make(map[digest]entry), make(map[*pack]bool)
	for _, x := range slices.Backward(own) {
		for _, r := range x.records {
			p := x.packs[r.Pack]
			isOwn[p] = true
			if r.Used >= x.Saved-int64(maxIdle/time.Second) { // a job that rarely runs keeps its last entries
				entries[r.Key] = entry{r, p}
			}
		}
	}
	for _, e := range s.added {
		isOwn[e.pack] = true
	}
	for key, e := range s.used {
		if isOwn[e.pack] {
			e.Used = now
			entries[key] = e
		}
	}
	maps.DeleteFunc(entries, func(_ digest, e entry) bool { return e.pack.isDone() && e.pack.lost })
	return entries
}

// merge copies entries into the current pack, so that the next job needs few packs and few unused bytes. It takes all
// entries of small packs, and those that this job has used of packs from which it has used little.
func (s *Store) merge(ctx context.Context, entries map[digest]entry, now int64) {
	candidates, sizes := make(map[*pack][]entry), make(map[*pack]int64)
	for _, e := range entries {
		_, isNew := s.added[e.Sum]
		if !isNew && (e.Used == now || s.isSmall(e.pack.Size)) {
			candidates[e.pack] = append(candidates[e.pack], e)
			sizes[e.pack] += e.Stored
		}
	}
	maps.DeleteFunc(candidates, func(p *pack, _ []entry) bool { return !s.isSmall(sizes[p]) })
	if len(candidates) < minMerge {
		return
	}
	room := s.packSize()
	for p, list := range candidates {
		if sizes[p] > room || !s.isAvailable(ctx, p) {
			continue
		}
		room -= sizes[p]
		for _, e := range list {
			moved, err := s.appendEntry(e.record, e.stored()) // it keeps its digest, which readers verify
			if err != nil {
				return // the other entries stay where they are
			}
			moved.Used = e.Used
			entries[e.Key] = moved
		}
	}
}

// newIndex returns the index of the most recently used entries that fit the limits.
func (s *Store) newIndex(entries map[digest]entry, now int64) *index {
	x := &index{header: header{Format: format, Saved: now}}
	positions, room := make(map[*pack]uint32), s.cfg.Limit
	newestFirst := func(a, b entry) int { return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.pack.ID, b.pack.ID)) }
	for _, e := range slices.SortedFunc(maps.Values(entries), newestFirst) {
		position, listed := positions[e.pack]
		if len(x.records) == maxRecords || !listed && (len(x.Packs) == maxPacks || e.pack.Size > room) {
			continue
		}
		if !listed {
			position, room = uint32(len(x.Packs)), room-e.pack.Size
			positions[e.pack], x.Packs = position, append(x.Packs, e.pack.packInfo)
		}
		e.Pack = position
		x.records = append(x.records, e.record)
	}
	slices.SortFunc(x.records, func(a, b record) int { return compareDigests(a.Key, b.Key) })
	return x
}

func (s *Store) saveIndex(x *index) error {
	data, err := x.encode()
	if err != nil {
		return err
	}
	file, err := s.cfg.Node.TempFile()
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) // unless the node has it
	_, err = file.Write(data)
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	return s.cfg.Node.Post(channel.Request{Op: channel.SaveIndex, Key: rand.Text()}, file.Name())
}

// deleteReplaced deletes the job's earlier indexes, and its packs that next does not list.
func (s *Store) deleteReplaced(own []*loadedIndex, next *index) (err error) {
	unlisted := make(map[string]bool)
	for _, x := range own {
		err = errors.Join(err, s.cfg.Node.Post(channel.Request{Op: channel.DeleteIndex, Key: x.ID}, ""))
		for _, p := range x.packs {
			unlisted[p.ID] = true
		}
	}
	for _, e := range s.added {
		unlisted[e.pack.ID] = true
	}
	for _, p := range next.Packs {
		delete(unlisted, p.ID)
	}
	for id := range unlisted {
		err = errors.Join(err, s.cfg.Node.Post(channel.Request{Op: channel.DeletePack, Key: id}, ""))
	}
	return err
}
