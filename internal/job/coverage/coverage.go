// Package coverage merges coverage reports: Cobertura XML, JaCoCo XML, LCOV and Go profiles. The caller finds and opens
// the files.
//
// Invariant: a line that several reports list counts once, and is covered if any of them covers it. Reports come from
// jobs and are untrusted. Only hashes of their file names are kept, so the result cannot contain a secret.
//
// Start reading at [Reports.Add], which merges the reports of a job. [Total] merges those of a build.
package coverage

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/reportformat"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// ArchiveFile is the name of the archive of coverage reports in an attempt's output directory.
const ArchiveFile = "coverage.tar.zst"

const maxLine = 1 << 20 // bytes; LCOV has the mangled names of functions

var (
	errTruncated = errors.New("the report ends unexpectedly; check that the tool that writes it has finished")
	errFormat    = errors.New("unknown format; write Cobertura XML, JaCoCo XML, LCOV or a Go profile")
)

// Reports merges the reports of one attempt. The zero value is ready to use.
type Reports struct {
	fileSet
	byKey map[fileKey]*file

	origin  nameHash // the directory of the current report
	current file     // the part of a source file that is being read
}

// Sum returns the totals and the lines so far.
func (r *Reports) Sum() fsm.Coverage {
	files := r.distinct()
	covered, total := count(files)
	if total == 0 {
		return fsm.Coverage{}
	}
	return fsm.Coverage{Covered: covered, Total: total, Lines: encodeLines(files)}
}

// Add reads a report, whose content shows its format. name is its path in the workspace. If Add cannot read the report
// to its end, it keeps the source files that it has read and returns an error. The error may quote the report.
func (r *Reports) Add(name string, report io.Reader) error {
	if r.isFull() {
		return errTooMany
	}
	r.origin = hashName(path.Dir(name))
	r.startFile("")

	in := bufio.NewReaderSize(report, reportformat.HeadSize)
	head, err := in.Peek(reportformat.HeadSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	head, _ = io.ReadAll(textfile.NewReader(bytes.NewReader(head))) // only an incomplete last character can fail
	switch text := textfile.Token(head); {
	case text == "":
		return errors.New("the report is empty; check the command that writes it")
	case strings.HasPrefix(text, "<"):
		return r.addXML(in)
	case strings.HasPrefix(text, goHeader):
		return r.addGoProfile(in)
	default:
		return r.addLCOV(in)
	}
}

// startFile starts a source file that its path identifies.
func (r *Reports) startFile(name string) {
	r.current = file{name: hashName(name), base: hashName(path.Base(name)), regions: r.current.regions[:0]}
}

// startRelativeFile starts a source file whose path is relative to an unknown directory.
func (r *Reports) startRelativeFile(name string) {
	r.startFile(name)
	r.current.origin = r.origin
}

func (r *Reports) addRegion(at region) error {
	if len(r.current.regions) == maxRegions {
		return errTooMany
	}
	r.current.add(at)
	return nil
}

// endFile merges the current source file with the earlier ones.
func (r *Reports) endFile() error {
	part := r.current
	r.current = file{regions: part.regions[:0]}
	if len(part.regions) == 0 {
		return nil
	}
	if r.byKey == nil {
		r.byKey = make(map[fileKey]*file)
	}

	key := part.key()
	if r.byKey[key] == nil {
		r.byKey[key] = r.newFile(&part)
	}
	return r.merge(r.byKey[key], &part)
}

// parseLine parses the number of a source line, and how often it ran. JavaScript tools write large counts as 1e+21,
// and gcov writes negative ones after a race between threads.
func parseLine(number, count string) (region, bool) {
	line, err := strconv.ParseUint(strings.TrimSpace(number), 10, 32)
	hits, hitsErr := strconv.ParseFloat(strings.TrimSpace(count), 64)
	return region{line: uint32(line), size: 1, covered: hits > 0}, err == nil && hitsErr == nil && !math.IsNaN(hits)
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
