package runner

import (
	"context"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/archive"
)

const (
	// maxComparedPaths bounds the memory of an overlapFinder. Later paths are compared only with the first ones.
	maxComparedPaths = 1 << 20
	// maxOverlapPaths is the number of paths that a warning names.
	maxOverlapPaths = 3
)

// overlapFinder finds the paths that have different contents in the artifacts of a job's dependencies. All archives are
// unpacked into one workspace, so only the last content remains.
type overlapFinder struct {
	seed  maphash.Seed
	jobs  []string
	seen  map[uint64]restoredPath // by the hash of the path
	found []overlap
}

type restoredPath struct {
	content uint64 // a hash; 0 for a directory
	job     int    // index in jobs
}

// overlap describes the paths of one job's artifacts that those of a later job replace.
type overlap struct {
	lost, kept string   // the names of the jobs
	paths      []string // the first maxOverlapPaths
	count      int
}

func newOverlapFinder() *overlapFinder {
	return &overlapFinder{seed: maphash.MakeSeed(), seen: make(map[uint64]restoredPath)}
}

// add compares the selected files of a job's archive with those of the earlier ones.
func (f *overlapFinder) add(ctx context.Context, file, job string, names []string) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // opened read-only
	f.jobs = append(f.jobs, job)
	var h maphash.Hash
	h.SetSeed(f.seed)
	buffer := make([]byte, 32<<10)
	return archive.Each(ctx, in, archive.Limits{}, func(e archive.Entry, content io.Reader) error {
		if !e.In(names) {
			return nil
		}
		name := path.Clean(e.Path)
		for dir := path.Dir(name); dir != path.Dir(dir); dir = path.Dir(dir) { // a parent may have no entry
			f.record(dir, 0)
		}
		if e.Mode.IsDir() {
			f.record(name, 0)
			return nil
		}
		h.Reset()
		fmt.Fprintf(&h, "%d %q", e.Mode&fs.ModeType, e.Link)
		_, err := io.CopyBuffer(&h, content, buffer)
		f.record(name, h.Sum64())
		return err
	})
}

// record notes that the last job has a path with the given content.
func (f *overlapFinder) record(name string, content uint64) {
	key, job := maphash.String(f.seed, name), len(f.jobs)-1
	old, exists := f.seen[key]
	if exists || len(f.seen) < maxComparedPaths {
		f.seen[key] = restoredPath{content, job}
	}
	if !exists || old.content == content {
		return
	}
	lost, kept := f.jobs[old.job], f.jobs[job]
	i := slices.IndexFunc(f.found, func(o overlap) bool { return o.lost == lost && o.kept == kept })
	if i < 0 {
		i, f.found = len(f.found), append(f.found, overlap{lost: lost, kept: kept})
	}
	o := &f.found[i]
	o.count++
	if len(o.paths) < maxOverlapPaths {
		o.paths = append(o.paths, name)
	}
}

// describe returns the text of the warning. It masks the paths before it quotes and truncates them.
func (o overlap) describe(mask func(string) string) string {
	var quoted []string
	for _, name := range o.paths {
		quoted = append(quoted, fmt.Sprintf("%.100q", mask(name)))
	}
	list := strings.Join(quoted, ", ")
	if more := o.count - len(o.paths); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf(`the artifacts of job %s replace %s from job %s with other contents; `+
		`give each job's files their own paths, or select fewer with "artifacts" in "needs"`, o.kept, list, o.lost)
}
