package reportfinder

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// maxOtherNames is the number of files in a directory above which only those with likely names are read.
	maxOtherNames = 200

	readFlags = unix.O_RDONLY | unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_CLOEXEC
)

// directory has the names of the regular files in a directory that may be reports.
type directory struct {
	path    string
	id      [2]uint64 // see fileID
	depth   int
	changed bool // an entry was added or removed since the job's start
	rank    int  // set by sortByRank

	isCheckout bool     // it has .git
	subdirs    []string // those that are not skipped
	likely     []string // see isLikelyName
	others     int      // the number of files with other names

	keepsOther bool // set by otherNames
	other      []string
}

func fileID(stat *unix.Stat_t) [2]uint64 { return [2]uint64{stat.Dev, stat.Ino} }

// reopen opens d by its path below top. ok is false if the path no longer leads to the same directory.
func (d *directory) reopen(top int) (fd int, ok bool) {
	fd, err := unix.Openat(top, d.path, readFlags|unix.O_DIRECTORY, 0)
	if err != nil {
		return 0, false
	}

	var stat unix.Stat_t
	if unix.Fstat(fd, &stat) != nil || fileID(&stat) != d.id {
		closeFD(fd)
		return 0, false
	}
	return fd, true
}

func closeFD(fd int) { _ = unix.Close(fd) } // opened read-only

// The offsets in the kernel's linux_dirent64.
const (
	direntSize = 16
	direntType = 18
	direntName = 19
)

// read fills in the names of d. Package os would add a system call for each directory, and allocations for each entry.
func (d *directory) read(fd int) {
	var buffer [8 << 10]byte

	for {
		n, err := unix.Getdents(fd, buffer[:])
		if err != nil || n == 0 {
			break
		}

		for entries := buffer[:n]; len(entries) > 0; {
			size := binary.NativeEndian.Uint16(entries[direntSize:])
			name, _, _ := bytes.Cut(entries[direntName:size], []byte{0})
			d.add(string(name), entries[direntType])
			entries = entries[size:]
		}
	}
}

// otherNames reads d again, and returns its files without a likely name. The walk only counts them, because they are
// most of a workspace and few are examined.
func (d *directory) otherNames(top int) []string {
	if !d.changed || d.others == 0 || d.others > maxOtherNames {
		return nil
	}

	fd, ok := d.reopen(top)
	if !ok {
		return nil
	}
	defer closeFD(fd)

	again := directory{keepsOther: true}
	again.read(fd)
	return again.other
}

// add records an entry. One of an unknown type is tried both as a directory and as a file. It copies the
// names that it keeps, so that the others need no allocation.
func (d *directory) add(name string, kind byte) {
	switch name {
	case ".", "..":
		return
	case ".git":
		d.isCheckout = true
		return
	}

	if (kind == unix.DT_DIR || kind == unix.DT_UNKNOWN) && !isSkippedDir(name) {
		d.subdirs = append(d.subdirs, strings.Clone(name))
	}

	switch {
	case kind != unix.DT_REG && kind != unix.DT_UNKNOWN:
	case isLikelyName(name):
		d.likely = append(d.likely, strings.Clone(name))
	case d.keepsOther:
		d.other = append(d.other, strings.Clone(name))
	default:
		d.others++
	}
}

// sortByRank puts first the directories that are most likely to have a new report.
func sortByRank(dirs []*directory) {
	for _, d := range dirs {
		d.rank = 0
		if d.depth > 0 && !suggestsReport(d.path) && !slices.ContainsFunc(d.likely, suggestsReport) {
			d.rank++
		}
		if !d.changed {
			d.rank += 2
		}
	}

	slices.SortFunc(dirs, func(a, b *directory) int {
		return cmp.Or(a.rank-b.rank, a.depth-b.depth, strings.Compare(a.path, b.path))
	})
}

// isSkippedDir reports whether a directory holds dependencies, caches or the inputs of tests.
func isSkippedDir(name string) bool {
	switch name {
	case "node_modules", "site-packages", "dist-packages", "vendor", ".cache", ".cargo", ".gradle", ".m2",
		"testdata", "fixtures", "__fixtures__":
		return true
	}
	return strings.Contains(name, "@v") // Go's module cache
}

// isLikelyName reports whether tools or their users commonly give such a name to a report.
func isLikelyName(name string) bool {
	switch path.Ext(name) {
	case ".xml", ".junit", ".info", ".lcov", ".out", ".cov", ".coverprofile":
		return true
	case "", ".txt", ".dat":
		return strings.Contains(name, "cov")
	}
	return false
}

func suggestsReport(name string) bool {
	name = strings.ToLower(name)
	words := []string{"junit", "report", "result", "cov", "jacoco", "test-"}
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(name, word) })
}
