// Package coverage merges a job's coverage reports: Cobertura XML, LCOV and Go profiles. The caller finds and opens the
// files.
//
// Invariant: a line that several reports list counts once, and is covered if any of them covers it. Reports come from
// jobs and are untrusted. Only hashes of their file names are kept, so the result cannot contain a secret.
//
// Start reading at [Reports.Add].
package coverage

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"math"
	"path"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// ArchiveFile is the name of the archive of coverage reports in an attempt's output directory.
const ArchiveFile = "coverage.tar.zst"

const (
	maxRegions = 2_000_000 // in all reports of an attempt; they then take about 80 MB
	maxLine    = 1 << 20   // bytes; LCOV has the mangled names of functions
	headSize   = 4 << 10   // bytes from which the format is detected
)

var (
	errTooMany   = fmt.Errorf("the reports list more than %d lines; exclude generated and vendored code", maxRegions)
	errTruncated = errors.New("the report ends unexpectedly; check that the tool that writes it has finished")
	errFormat    = errors.New("unknown format; write Cobertura XML, LCOV or a Go profile")
)

var seed = maphash.MakeSeed()

// region is a line of a source file, or a block of a Go profile.
type region struct {
	file    uint64 // a hash that identifies the file
	line    int
	goBlock [3]int // the start column, the end line and the end column
}

// Reports merges the reports of one attempt. The zero value is ready to use.
type Reports struct {
	covered map[uint64]bool // by the hash of a region
	sum     fsm.Coverage
}

// Sum returns the totals so far.
func (r *Reports) Sum() fsm.Coverage { return r.sum }

// Add reads a report, whose content shows its format. If it cannot read the report to its end, it keeps what it has
// read and returns an error. The error may quote the report.
func (r *Reports) Add(report io.Reader) error {
	in := bufio.NewReaderSize(report, headSize)
	head, err := in.Peek(headSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	head, _ = io.ReadAll(textfile.NewReader(bytes.NewReader(head))) // only an incomplete last character can fail
	switch text := textfile.Token(head); {
	case text == "":
		return errors.New("the report is empty; check the command that writes it")
	case strings.HasPrefix(text, "<"):
		return r.addCobertura(in)
	case strings.HasPrefix(text, goHeader):
		return r.addGoProfile(in)
	default:
		return r.addLCOV(in)
	}
}

// add records a region that has size lines or statements.
func (r *Reports) add(at region, size int, covered bool) error {
	key := maphash.Comparable(seed, at)
	wasCovered, known := r.covered[key]
	if !known {
		if len(r.covered) == maxRegions {
			return errTooMany
		}
		r.sum.Total += size
	}
	if covered && !wasCovered {
		r.sum.Covered = min(r.sum.Covered+size, r.sum.Total) // two reports may disagree about the size
	}
	if r.covered == nil {
		r.covered = make(map[uint64]bool)
	}
	r.covered[key] = covered || wasCovered
	return nil
}

// parseLine parses the number of a source line, and how often it ran. JavaScript tools write large counts as 1e+21,
// and gcov writes negative ones after a race between threads.
func parseLine(number, count string) (line int, covered, ok bool) {
	line, err := strconv.Atoi(strings.TrimSpace(number))
	hits, hitsErr := strconv.ParseFloat(strings.TrimSpace(count), 64)
	return line, hits > 0, err == nil && hitsErr == nil && line >= 0 && !math.IsNaN(hits)
}

// workspace matches the start of a path in a job's workspace: in a container, or with the process executor.
var workspace = lazyregexp.New(`^(?:/narwhal|(?:/.*?)??/attempts/[^/]+)/src(?:/|$)`)

// sourcePath returns the form of a path in which reports are compared, and whether the path is absolute. It removes
// the workspace, because with the process executor that is different in each job.
func sourcePath(name string) (clean string, absolute bool) {
	clean = path.Clean(strings.ReplaceAll(strings.TrimSpace(name), `\`, "/"))
	if prefix := workspace.FindString(clean); prefix != "" {
		return "/" + clean[len(prefix):], true
	}
	return clean, path.IsAbs(clean)
}

// eachLine calls f with each line of a text report that is not blank, without the space around it.
func eachLine(in io.Reader, f func(line string) error) error {
	lines := bufio.NewScanner(textfile.NewReader(in))
	lines.Buffer(nil, maxLine)
	lines.Split(textfile.ScanLines)
	n := 1
	for ; lines.Scan(); n++ {
		if line := textfile.Token(lines.Bytes()); line != "" {
			if err := f(line); err != nil {
				return fmt.Errorf("line %d: %w", n, err)
			}
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("line %d is longer than %d bytes: %w", n, maxLine, errFormat)
	}
	return lines.Err()
}
