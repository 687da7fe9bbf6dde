package reportfinder

// This file reads the start of the files that the walk has listed. Reading each of 100,000 files would take a second,
// so names and times decide the order, and the number of files is limited. Only the content makes a file a report.

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/job/reportformat"
)

// Limits on the files that are examined and are not new reports.
const (
	maxLikelyMisses = 2000
	maxOtherMisses  = 500
)

// search is one search of a workspace.
type search struct {
	history history
	root    *os.Root
	head    [reportformat.HeadSize]byte

	written   []Report // sorted by name
	existing  []Report // files that no step has written; their format is not known
	checkouts []string
	truncated bool // a new file with a likely name may not have been examined
}

func (s *search) run(ctx context.Context, root *os.Root) {
	w := &walker{since: s.history.start}
	w.walk(ctx, root)

	s.root = root
	s.checkouts = w.checkouts
	s.truncated = w.visited.Load() > maxDirectories

	var ranked [4][]*directory
	for _, d := range w.dirs {
		rank := d.rank()
		ranked[rank] = append(ranked[rank], d)
	}

	likely, other := maxLikelyMisses, maxOtherMisses
	for _, dirs := range ranked {
		slices.SortFunc(dirs, func(a, b *directory) int {
			return cmp.Or(a.depth-b.depth, strings.Compare(a.path, b.path))
		})

		for _, d := range dirs {
			if !s.examineAll(ctx, d.path, d.likely, &likely) && d.changed {
				s.truncated = true
			}
			s.examineAll(ctx, d.path, d.other, &other)
		}
	}

	slices.SortFunc(s.written, func(a, b Report) int { return strings.Compare(a.Name, b.Name) })
}

// rank is lower for a directory that is more likely to have a new report.
func (d *directory) rank() (rank int) {
	if !d.changed {
		rank += 2
	}
	if d.depth > 0 && !suggestsReport(d.path) && !slices.ContainsFunc(d.likely, suggestsReport) {
		rank++
	}
	return rank
}

func suggestsReport(name string) bool {
	name = strings.ToLower(name)
	words := []string{"junit", "report", "result", "cov", "jacoco", "test-"}
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(name, word) })
}

// examineAll examines files of a directory, and subtracts the misses from budget. It returns false if that runs out.
func (s *search) examineAll(ctx context.Context, dir string, names []string, budget *int) bool {
	if len(names) == 0 || *budget == 0 {
		return len(names) == 0
	}

	parent, err := s.root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return true
	}
	defer parent.Close()

	slices.Sort(names)
	for _, suggestive := range []bool{true, false} {
		for _, name := range names {
			switch {
			case suggestsReport(name) != suggestive:
			case *budget == 0 || len(s.written) > 2*Limits.Entries || ctx.Err() != nil:
				return false
			case !s.examine(int(parent.Fd()), path.Join(dir, name)):
				*budget--
			}
		}
	}
	return true
}

// examine records a file of the directory parent, and reports whether it is a new report.
func (s *search) examine(parent int, name string) bool {
	var stat unix.Stat_t
	err := unix.Fstatat(parent, path.Base(name), &stat, unix.AT_SYMLINK_NOFOLLOW)
	if err != nil || stat.Mode&unix.S_IFMT != unix.S_IFREG || stat.Size == 0 {
		return false
	}

	file := Report{Name: name, size: stat.Size, open: func() (io.ReadCloser, error) { return openRegular(s.root, name) }}
	if !s.history.wrote(&stat) {
		s.existing = append(s.existing, file)
		return false
	}

	fd, err := unix.Openat(parent, path.Base(name), readFlags, 0)
	if err != nil {
		return false
	}
	n, _ := unix.Read(fd, s.head[:]) // an unreadable file has no format
	_ = unix.Close(fd)               // opened read-only

	file.Format = formatOf(s.head[:max(n, 0)])
	if file.Format == reportformat.Unknown {
		return false
	}
	s.written = append(s.written, file)
	return true
}

// markers has a part of the start of each format, and the byte order marks of UTF-16.
var markers = []string{"testsuite", "<coverage", "<report", "SF:", "mode: ", "\xff\xfe", "\xfe\xff"}

// formatOf is reportformat.Detect, but rejects most other files without decoding them.
func formatOf(head []byte) reportformat.Format {
	if !slices.ContainsFunc(markers, func(marker string) bool { return bytes.Contains(head, []byte(marker)) }) {
		return reportformat.Unknown
	}
	return reportformat.Detect(head)
}
