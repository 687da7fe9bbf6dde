package history

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"

	"github.com/codepr/narwhal/fsm"
)

// View reads all builds of one state: those in the state, and those in the segments of its manifest. A failed read
// ends an iteration or finds nothing, so the caller must check Err afterwards. A View is not safe for concurrent use.
type View struct {
	ctx      context.Context
	store    *Store
	state    *fsm.State
	segments []*fsm.Segment // those that are not lost, by descending Last
	opened   []*segment     // parallel to segments; filled on demand
	err      error
	byRepo   map[string][]*fsm.Build // the state's builds, newest first; filled on demand

	// The last block that was decompressed, and a buffer for reading.
	blockOf    *segment
	blockIndex int
	block, buf []byte
}

// sortedSegments caches the order of a manifest's segments.
type sortedSegments struct {
	manifest *fsm.Manifest
	segments []*fsm.Segment
}

// View returns the view of a state. ctx limits the downloads of missing segments. If s is nil, the view has only the
// builds in the state.
func (s *Store) View(ctx context.Context, state *fsm.State) *View {
	v := &View{ctx: ctx, store: s, state: state}
	if s == nil {
		return v
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := state.Manifest(); s.sorted.manifest != m {
		list := slices.DeleteFunc(slices.Clone(m.Segments), func(s *fsm.Segment) bool { return s.Lost })
		slices.SortStableFunc(list, func(a, b *fsm.Segment) int { return cmp.Compare(b.Last, a.Last) })
		s.sorted = sortedSegments{m, list}
	}
	v.segments = s.sorted.segments
	return v
}

// Err returns the first error of any read.
func (v *View) Err() error { return v.err }

// ok records err, and reports whether all reads have succeeded.
func (v *View) ok(err error) bool {
	if v.err == nil {
		v.err = err
	}
	return v.err == nil
}

// segment is a segment as one view sees it.
type segment struct {
	*fsm.Segment
	index   *index
	renames []fsm.Rename // those that the file does not reflect

	times      []byte // the chunk of times that was read last
	timesChunk int
}

// open returns segment i of the view, or nil on failure.
func (v *View) open(i int) *segment {
	if v.opened == nil {
		v.opened = make([]*segment, len(v.segments))
	}
	if v.opened[i] == nil && v.err == nil {
		entry := v.segments[i]
		if x, err := v.store.index(v.ctx, entry); v.ok(err) {
			v.opened[i] = &segment{Segment: entry, index: x, renames: v.state.Manifest().Renames[entry.Renames:]}
		}
	}
	return v.opened[i]
}

// read returns a part of a segment's file, or nil on failure. The next read overwrites it.
func (v *View) read(s *segment, at extent) []byte {
	part, err := v.store.read(v.ctx, s.Digest, at, v.buf)
	if !v.ok(err) {
		return nil
	}
	v.buf = part
	return part
}

// repo returns the present name of one of the segment's repositories, or "" if it has been removed.
func (s *segment) repo(i int) string {
	name := s.index.Repos.at(i)
	for _, r := range s.renames {
		if name == r.From {
			name = r.To
		}
	}
	return name
}

// storedNames returns the names that a repository may have in the file.
func (s *segment) storedNames(repo string) []string {
	names := []string{repo}
	for _, r := range slices.Backward(s.renames) {
		renamed := slices.Contains(names, r.To)
		if names = slices.DeleteFunc(names, func(name string) bool { return name == r.From }); renamed {
			names = append(names, r.From)
		}
	}
	return names
}

func (s *segment) id(position int) fsm.BuildID {
	return s.First + fsm.BuildID(s.index.rows[position].Offset)
}

// seek returns the position of the first build with an ID of at least id.
func (s *segment) seek(id fsm.BuildID) int {
	return sort.Search(s.Builds, func(i int) bool { return s.id(i) >= id })
}

// Entry describes a build without decoding it. View.Build and View.Record load the rest.
type Entry struct {
	ID     fsm.BuildID
	Repo   string // empty only for a removed repository, which no query returns
	Ref    string
	Status fsm.Status
	Result fsm.Status // see fsm.Build.Result

	class    Class
	build    *fsm.Build // set if the build is in the state
	segment  *segment   // set if it is archived
	position int
}

func (s *segment) entry(position int) Entry {
	r := &s.index.rows[position]
	return Entry{
		ID: s.id(position), Repo: s.repo(s.index.repoOf(position)), Ref: s.index.Refs.at(int(r.Ref)),
		Status: s.index.Statuses[r.Status], Result: s.index.Statuses[s.index.Results[position]],
		class: r.Class, segment: s, position: position,
	}
}

func stateEntry(b *fsm.Build) Entry {
	return Entry{
		ID: b.ID, Repo: b.Commit.Repo, Ref: b.Commit.Ref, Status: b.Status, Result: b.Result(),
		class: classOf(b), build: b,
	}
}

// Archived reports whether the build is in a segment.
func (e Entry) Archived() bool { return e.segment != nil }

// Lookup finds a build by ID.
func (v *View) Lookup(id fsm.BuildID) (Entry, bool) {
	if b, ok := v.state.Build(id); ok {
		return stateEntry(b), true
	}
	for i, entry := range v.segments {
		if id < entry.First || id > entry.Last {
			continue
		}
		s := v.open(i)
		if s == nil {
			break
		}
		if position := s.seek(id); s.id(position) == id && !s.Deleted.Has(position) {
			e := s.entry(position)
			return e, e.Repo != ""
		}
	}
	return Entry{}, false
}

// ByKey finds a build by its key: the state's, or else the newest archived one.
func (v *View) ByKey(key string) (newest Entry, ok bool) {
	if b, ok := v.state.BuildByKey(key); ok {
		return stateEntry(b), true
	}
	hash := keyHash(key)
	for i := 0; i < len(v.segments) && v.segments[i].Last > newest.ID; i++ {
		s := v.open(i)
		if s == nil {
			return Entry{}, false
		}
		hashAt := func(n int) uint32 { return binary.BigEndian.Uint32(s.index.Keys[n*keyEntrySize:]) }
		n := sort.Search(s.Builds, func(n int) bool { return hashAt(n) >= hash })
		for ; n < s.Builds && hashAt(n) == hash; n++ {
			e := s.entry(int(binary.BigEndian.Uint16(s.index.Keys[n*keyEntrySize+4:])))
			if s.Deleted.Has(e.position) || e.Repo == "" || e.ID < newest.ID {
				continue
			}
			if b, ok := v.Build(e); ok && b.Key == key {
				newest = e
			}
		}
	}
	return newest, newest.ID != 0
}

// encoded returns the encoded record of an archived build, or nil on failure. The next call overwrites it.
func (v *View) encoded(e Entry) []byte {
	x := e.segment.index
	n := sort.Search(len(x.BlockStarts), func(i int) bool { return int(x.BlockStarts[i]) > e.position }) - 1
	if v.blockOf != e.segment || v.blockIndex != n {
		compressed := v.read(e.segment, x.Blocks[n])
		if compressed == nil {
			return nil
		}
		var err error
		v.blockOf = nil
		if v.block, err = decompressor().DecodeAll(compressed, v.block[:0]); !v.ok(err) {
			return nil
		}
		v.blockOf, v.blockIndex = e.segment, n
	}
	var record []byte
	rest := v.block
	for range e.position - int(x.BlockStarts[n]) + 1 {
		size, prefix := binary.Uvarint(rest)
		if prefix <= 0 || size > uint64(len(rest)-prefix) {
			v.ok(fmt.Errorf("read build %d: %w: its block is too short", e.ID, errDamaged))
			return nil
		}
		record, rest = rest[prefix:][:size], rest[prefix:][size:]
	}
	return record
}

// Build loads a build without its jobs.
func (v *View) Build(e Entry) (*fsm.Build, bool) {
	if !e.Archived() {
		return e.build, true
	}
	b, err := fsm.DecodeRecordBuild(v.encoded(e))
	if !v.ok(err) {
		return nil, false
	}
	return b.Renamed(e.segment.renames), true
}

// Record loads a build with its jobs and its timeline.
func (v *View) Record(e Entry) (*fsm.BuildRecord, bool) {
	if !e.Archived() {
		return v.state.Record(e.build), true
	}
	r, err := fsm.DecodeRecord(v.encoded(e))
	if !v.ok(err) {
		return nil, false
	}
	return r.Renamed(e.segment.renames), true
}

// StateWith returns a read-only copy of the view's state that also has the given builds, if they are archived.
func (v *View) StateWith(ids ...fsm.BuildID) *fsm.State {
	var records []*fsm.BuildRecord
	for _, id := range ids {
		if e, ok := v.Lookup(id); ok && e.Archived() {
			if r, ok := v.Record(e); ok {
				records = append(records, r)
			}
		}
	}
	return v.state.WithRecords(records...)
}

// Times returns the times of a finished build.
func (v *View) Times(e Entry) Times {
	if !e.Archived() {
		return timesOf(e.build, slices.Collect(v.state.Jobs(e.ID)))
	}
	s, chunk := e.segment, e.position/timesChunk
	if len(s.times) == 0 || s.timesChunk != chunk {
		if s.times, s.timesChunk = append(s.times[:0], v.read(s, s.index.Times[chunk])...), chunk; len(s.times) == 0 {
			return Times{}
		}
	}
	return decodeTimes(s.times[e.position%timesChunk*timesSize:])
}
