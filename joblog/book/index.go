// Package book is an in-memory line index of a job log. It retrieves any line by number without reading the
// preceding lines, and searches for text. The caller supplies the log and decides how many indexes to cache.
//
// Invariant: lines are only added or extended, and are numbered from 1 in order of arrival. An Index returned by
// Snapshot never changes, so it needs no lock.
//
// Start reading at Add.
package book

import (
	"bytes"
	"context"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/minio/minlz"

	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/ansi"
)

const (
	leafLines = 500
	leafBytes = 256 << 10
	// maxGroups limits the step headings on a page. Parallel steps can alternate on every line.
	maxGroups        = 200
	continuationSize = 24   // bytes of memory, without the text
	maxSteps         = 1000 // steps whose last line is tracked; a job can write any step index to its log
)

// Mixed is the step of a group that contains lines of several steps.
const Mixed = -2

// Group is a run of consecutive lines from one step.
type Group struct {
	Step     int // joblog.Narwhal for the lines before the first step
	From, To int // first and last line number
	Last     int // last line from the step itself; 0 if none
}

// Index holds a log, or the part of it added so far.
type Index struct {
	leaves         []leaf
	open           leaf // receives new lines; not yet compressed
	groups         []Group
	last           []int             // last line number of each step
	commands       map[int]lineRange // last command of each step
	lastTime       int64             // of the last line in the open leaf, in Unix milliseconds
	lines          int
	offset         int64 // log offset after the last line
	compressedSize int
	colour         ansi.Colours
	unfinished     map[int]openLine // by step
	outline        outline.Builder
}

// openLine is a line that the step's next record continues.
type openLine struct {
	n, leaf, size int
}

// continuation is text that was added to line n after a pause.
type continuation struct {
	n    int
	text string
}

// Line is a rendered line.
type Line struct {
	N, Step int
	HTML    string // text and spans with terminal-to-html's classes
}

// Add adds the next record. If it continues a partial line, it extends that line.
func (idx *Index) Add(l joblog.Line) {
	if idx.extend(l) {
		return
	}
	kind := int64(l.Step) << 1
	if l.Command {
		l.Step, kind = l.CommandStep, int64(l.CommandStep)<<1|1
	}
	if idx.lines-idx.open.first+1 >= leafLines || len(idx.open.data) >= leafBytes || idx.lines == 0 {
		idx.startLeaf()
	}
	idx.lines++
	idx.offset = l.Offset
	idx.addToGroup(l.Step)
	if l.Step >= 0 && l.Step < maxSteps {
		idx.last = append(idx.last, make([]int, max(0, l.Step+1-len(idx.last)))...)
		idx.last[l.Step] = idx.lines
		idx.trackCommand(l)
	}
	idx.addToOutline(l)
	idx.open.data = binary.AppendVarint(idx.open.data, kind)
	idx.open.data = binary.AppendVarint(idx.open.data, l.Time.UnixMilli()-idx.lastTime)
	idx.lastTime = l.Time.UnixMilli()
	idx.open.data = binary.AppendUvarint(idx.open.data, uint64(len(l.Text)))
	idx.open.data = append(idx.open.data, l.Text...)
	idx.colour.Skip(l.Text)
	if l.Partial && l.Step < maxSteps {
		if idx.unfinished == nil {
			idx.unfinished = make(map[int]openLine)
		}
		idx.unfinished[l.Step] = openLine{n: idx.lines, leaf: len(idx.leaves), size: len(l.Text)}
	}
}

// extend appends a record to its step's unfinished line, and reports whether there was one.
func (idx *Index) extend(l joblog.Line) bool {
	open, ok := idx.unfinished[l.Step]
	if !ok {
		return false
	}
	target := &idx.open
	if open.leaf < len(idx.leaves) {
		idx.leaves = slices.Clone(idx.leaves) // snapshots share the slice
		target = &idx.leaves[open.leaf]
	}
	target.continuations = append(target.continuations, continuation{open.n, l.Text})
	idx.compressedSize += len(l.Text) + continuationSize
	idx.offset = l.Offset
	idx.colour.Skip(l.Text)
	open.size += len(l.Text)
	idx.unfinished[l.Step] = open
	partial := l.Partial && open.size <= joblog.MaxLine
	if !partial {
		delete(idx.unfinished, l.Step)
	}
	idx.outline.Extend(l.Step, l.Text, partial, idx.lines)
	return true
}

// startLeaf compresses the full leaf and starts a new one.
func (idx *Index) startLeaf() {
	if idx.lines > 0 {
		data, err := minlz.Encode(nil, idx.open.data, minlz.LevelFastest)
		if err != nil {
			panic(err) // leafBytes and joblog.MaxLine keep a leaf below minlz.MaxBlockSize
		}

		idx.open.data = bytes.Clone(data) // Encode allocates for the worst case
		idx.compressedSize += len(idx.open.data)
		idx.leaves = append(idx.leaves, idx.open)
	}
	idx.open, idx.lastTime = leaf{first: idx.lines + 1, colour: idx.colour}, 0
}

func (idx *Index) addToGroup(step int) {
	n := len(idx.groups)
	if n == 0 || step != joblog.Narwhal && step != idx.groups[n-1].Step && idx.groups[n-1].Step != Mixed {
		if n == maxGroups {
			step = Mixed
		}
		idx.groups = append(idx.groups, Group{Step: step, From: idx.lines})
		n++
	}
	idx.groups[n-1].To = idx.lines
	if step != joblog.Narwhal {
		idx.groups[n-1].Last = idx.lines
	}
}

// Snapshot returns an immutable copy that can be read while lines are added to idx.
func (idx *Index) Snapshot() *Index {
	snap := *idx
	snap.groups, snap.last = slices.Clone(idx.groups), slices.Clone(idx.last) // these are modified in place
	snap.unfinished, snap.commands = maps.Clone(idx.unfinished), maps.Clone(idx.commands)
	snap.outline = idx.outline.Snapshot()
	return &snap
}

// Lines returns the number of lines.
func (idx *Index) Lines() int { return idx.lines }

// Offset returns the log offset at which the next line starts.
func (idx *Index) Offset() int64 { return idx.offset }

// Size returns the index's approximate memory use in bytes.
func (idx *Index) Size() int { return idx.compressedSize + cap(idx.open.data) + idx.outline.Size() }

// Groups returns the groups of lines in order.
func (idx *Index) Groups() []Group { return idx.groups }

// Last returns the number of a step's last line, or 0 if it has none.
func (idx *Index) Last(step int) int {
	if step < 0 || step >= len(idx.last) {
		return 0
	}
	return idx.last[step]
}

// HighestStep returns the highest step that has output, or joblog.Narwhal if none has.
func (idx *Index) HighestStep() int { return len(idx.last) - 1 }

// Read yields the lines numbered from through to, inclusive.
func (idx *Index) Read(from, to int) iter.Seq[Line] {
	return func(yield func(Line) bool) {
		for line := range idx.ReadWithTimes(from, to) {
			if !yield(line) {
				return
			}
		}
	}
}

// ReadWithTimes is like Read, and also yields the time at which each line started. It is zero if the log has none.
func (idx *Index) ReadWithTimes(from, to int) iter.Seq2[Line, time.Time] {
	return func(yield func(Line, time.Time) bool) {
		for i := idx.leafOf(from); i <= len(idx.leaves); i++ {
			l := idx.leaf(i)
			for n, record := range l.all() {
				switch {
				case n > to:
					return
				case n < from:
					l.colour.Skip(record.text)
				case !yield(idx.line(n, record, &l.colour), time.UnixMilli(record.time).UTC()):
					return
				}
			}
		}
	}
}

func (idx *Index) line(n int, r record, colour *ansi.Colours) Line {
	line := Line{N: n, Step: r.step}
	switch {
	case idx.outline.IsCommand(n):
		colour.Skip(r.text)
		_, line.HTML = outline.Render(r.text)
	case idx.unfinished[r.step].n == n:
		line.HTML = colour.Partial(r.text)
	default:
		line.HTML = colour.Line(r.text)
	}
	if r.command {
		line.HTML = `<span class="command">` + line.HTML + "</span>"
	}
	return line
}

// Unfinished returns the line number of each step's partial line.
func (idx *Index) Unfinished() map[int]int {
	numbers := make(map[int]int, len(idx.unfinished))
	for step, open := range idx.unfinished {
		numbers[step] = open.n
	}
	return numbers
}

// Find searches the visible text, ignoring case. It returns the numbers of the first limit matching lines and the
// total number of matches. It fails only if ctx is done.
func (idx *Index) Find(ctx context.Context, text string, limit int) (numbers []int, total int, err error) {
	text = strings.ToLower(text)
	for i := range len(idx.leaves) + 1 {
		if ctx.Err() != nil {
			return nil, 0, ctx.Err()
		}
		for n, record := range idx.leaf(i).all() {
			if !strings.Contains(strings.ToLower(ansi.Text(record.text)), text) {
				continue
			}
			if total++; total <= limit {
				numbers = append(numbers, n)
			}
		}
	}
	return numbers, total, nil
}

// leafOf returns the leaf that has line n, or the nearest one.
func (idx *Index) leafOf(n int) int {
	if idx.open.first <= n {
		return len(idx.leaves)
	}
	i, _ := slices.BinarySearchFunc(idx.leaves, n+1, func(l leaf, n int) int { return l.first - n })
	return max(i-1, 0)
}

// leaf returns leaf i, decompressed. The last leaf is the open one.
func (idx *Index) leaf(i int) leaf {
	if i == len(idx.leaves) {
		return idx.open
	}
	l := idx.leaves[i]
	data, err := minlz.Decode(nil, l.data)
	if err != nil {
		panic(err) // startLeaf compressed it in this process
	}
	l.data = data
	return l
}
