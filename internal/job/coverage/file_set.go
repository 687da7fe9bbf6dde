package coverage

import (
	"fmt"
	"slices"
)

// Limits on a fileSet. The regions then take 32 MB, and the files about as much.
const (
	maxRegions = 2_000_000
	maxFiles   = 200_000
)

var errTooMany = fmt.Errorf("the reports list more than %d lines or %d files; exclude generated and vendored code",
	maxRegions, maxFiles)

// fileKey identifies a file. LCOV and JaCoCo do not say what a relative path starts from, and each package of a monorepo
// may have a src/index.ts. Such files are therefore the same only if they also list the same lines.
type fileKey struct {
	name   nameHash
	layout uint64
}

func (f *file) key() fileKey {
	if f.isRelative() {
		return fileKey{f.name, f.layout()}
	}
	return fileKey{name: f.name}
}

// fileSet holds merged files, and limits their size.
type fileSet struct {
	files   []*file
	regions int
}

// newFile adds an empty file with the names of like.
func (s *fileSet) newFile(like *file) *file {
	f := &file{name: like.name, base: like.base, origin: like.origin, fromProfile: like.fromProfile}
	f.regions = make([]region, 0, len(like.regions))
	s.files = append(s.files, f)
	return f
}

func (s *fileSet) isFull() bool { return s.regions > maxRegions || len(s.files) > maxFiles }

// merge adds the regions of part to one of the set's files.
func (s *fileSet) merge(f, part *file) error {
	before := len(f.regions)
	for _, r := range part.sort() {
		f.add(r)
	}

	s.regions += len(f.regions) - before
	if s.isFull() {
		return errTooMany
	}
	return nil
}

// distinct returns the files, without those that repeat another one in a second format:
//   - A relative file equals one with a full path. Tools such as Jest write one result both as LCOV and as Cobertura.
//   - A file was converted from a Go profile, which has another path for it, and counts statements instead of lines.
func (s *fileSet) distinct() []*file {
	byContent := make(map[fileKey]*file)
	blockStarts := make(map[lineInFile]bool)
	for _, f := range s.files {
		if !f.isRelative() {
			byContent[fileKey{f.base, f.layout()}] = f
		}
		if !f.fromProfile {
			blockStarts[f.firstLine()] = false
		}
	}
	s.markBlockStarts(blockStarts)

	return slices.DeleteFunc(slices.Clone(s.files), func(f *file) bool {
		if !f.fromProfile && blockStarts[f.firstLine()] {
			return true
		}

		other := byContent[fileKey{f.base, f.layout()}]
		return f.isRelative() && other != nil && slices.Equal(f.regions, other.regions)
	})
}

// lineInFile is a line of the files that have one base name.
type lineInFile struct {
	base nameHash
	line uint32
}

func (f *file) firstLine() lineInFile { return lineInFile{f.base, f.sort()[0].line} }

// markBlockStarts sets those of the lines to true in which a block of a Go profile starts.
func (s *fileSet) markBlockStarts(lines map[lineInFile]bool) {
	for _, f := range s.files {
		if !f.fromProfile {
			continue
		}

		for _, r := range f.regions {
			if _, wanted := lines[lineInFile{f.base, r.line}]; wanted {
				lines[lineInFile{f.base, r.line}] = true
			}
		}
	}
}
