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
	maxLikelyMisses = 1000
	maxOtherMisses  = 500
)

// search is one search of a workspace.
type search struct {
	history history
	root    *os.Root
	top     int // root as a file descriptor
	head    [reportformat.HeadSize]byte

	written   []Report // in the order of writing, so that a rerun follows the first run
	existing  []Report // files that no step has written; their format is not known
	checkouts []string
	truncated bool // a new file with a likely name may not have been examined
}

func (s *search) run(ctx context.Context, root *os.Root) {
	top, err := root.Open(".")
	if err != nil {
		return
	}
	defer top.Close()
	s.root = root
	s.top = int(top.Fd())

	w := &walker{since: s.history.start}
	dirs := w.walk(ctx, s.top)
	s.truncated = w.visited.Load() > maxDirectories
	sortByRank(dirs)

	likely, other := maxLikelyMisses, maxOtherMisses
	for _, d := range dirs {
		if d.isCheckout {
			s.checkouts = append(s.checkouts, d.path)
		}
		if !s.examineAll(ctx, d, d.likely, &likely) && d.changed {
			s.truncated = true
		}
		if other > 0 {
			s.examineAll(ctx, d, d.otherNames(s.top), &other)
		}
	}

	slices.SortFunc(s.written, func(a, b Report) int {
		return cmp.Or(cmp.Compare(a.modified, b.modified), strings.Compare(a.Name, b.Name))
	})
}

// examineAll examines files of a directory, and subtracts the misses from budget. It returns false if that runs out.
func (s *search) examineAll(ctx context.Context, d *directory, names []string, budget *int) bool {
	if len(names) == 0 || *budget == 0 {
		return len(names) == 0
	}

	parent, ok := d.reopen(s.top)
	if !ok {
		return true
	}
	defer closeFD(parent)

	slices.Sort(names)
	for _, suggestive := range []bool{true, false} {
		for _, name := range names {
			switch {
			case suggestsReport(name) != suggestive:
			case *budget == 0 || len(s.written) > 2*Limits.Entries || ctx.Err() != nil:
				return false
			case !s.examine(parent, path.Join(d.path, name)):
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
	closeFD(fd)

	file.modified = stat.Mtim.Nano()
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
