package coverage

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"slices"
)

var seed = maphash.MakeSeed()

// region is a line of a source file, or a block of a Go profile.
type region struct {
	line    uint32
	block   uint32 // orders the Go blocks that start in one line
	size    uint32 // lines or statements
	covered bool
}

func compareRegions(a, b region) int {
	return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.block, b.block))
}

// nameHash identifies a path. It is stored, so its definition must not change.
type nameHash [5]byte

func hashName(name string) nameHash {
	sum := sha256.Sum256([]byte(name))
	return nameHash(sum[:])
}

// file is a source file.
type file struct {
	name, base nameHash // of its path, and of the path's last element
	// origin is zero if the path identifies the file. For a path whose start is unknown, it is the report's directory.
	origin nameHash
	// fromProfile is true if the regions are the blocks of a Go profile. It is not stored.
	fromProfile bool

	regions []region
	sorted  int // the first regions, up to this number, are sorted and distinct
}

func (f *file) isRelative() bool { return f.origin != nameHash{} }

// add records a region. It is covered if it is so in any call.
func (f *file) add(r region) {
	if f.sorted == len(f.regions) && (f.sorted == 0 || compareRegions(f.regions[f.sorted-1], r) < 0) {
		f.regions = append(f.regions, r)
		f.sorted++
		return
	}
	if i, found := slices.BinarySearchFunc(f.regions[:f.sorted], r, compareRegions); found {
		f.regions[i].covered = f.regions[i].covered || r.covered
		return
	}

	f.regions = append(f.regions, r)
	if len(f.regions) > 2*f.sorted {
		f.sort()
	}
}

// sort returns the regions, sorted and distinct.
func (f *file) sort() []region {
	if all := f.regions; f.sorted < len(all) {
		slices.SortFunc(all, compareRegions)
		f.regions, f.sorted = all[:0], 0
		for _, r := range all {
			f.add(r)
		}
	}
	return f.regions
}

// layout returns a hash of the numbers of the file's lines.
func (f *file) layout() uint64 {
	var lines []byte
	for _, r := range f.sort() {
		lines = binary.BigEndian.AppendUint32(lines, r.line)
	}
	return maphash.Bytes(seed, lines)
}

// count returns the totals of files.
func count(files []*file) (covered, total int) {
	for _, f := range files {
		for _, r := range f.sort() {
			total += int(r.size)
			if r.covered {
				covered += int(r.size)
			}
		}
	}
	return covered, total
}
