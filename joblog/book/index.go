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

	"github.com/klauspost/compress/s2"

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
	leaves     []leaf
	open       leaf // receives new lines; not yet compressed
	groups     []Group
	last       []int // last line number of each step
	lines      int
	offset     int64 // log offset after the last line
	packed     int
	colour     ansi.Colours
	unfinished map[int]openLine // by step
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

// leaf holds consecutive lines. Each has its step (shifted left, with the command flag in bit 0), length and text.
type leaf struct {
	first  int // number of the first line
	data   []byte
	colour ansi.Colours   // style in effect before the first line
	more   []continuation // append-only
}

// Line is a rendered line.
type Line struct {
	N, Step int
	HTML    string // text and spans with terminal-to-html's classes
}

// Add adds the next record. If it continues a partial line, it extends that line.
func (b *Index) Add(l joblog.Line) {
	if b.extend(l) {
		return
	}
	kind := int64(l.Step) << 1
	if l.Command {
		l.Step, kind = l.CommandStep, int64(l.CommandStep)<<1|1
	}
	if b.lines-b.open.first+1 >= leafLines || len(b.open.data) >= leafBytes || b.lines == 0 {
		b.startLeaf()
	}
	b.lines++
	b.offset = l.Offset
	b.group(l.Step)
	if l.Step >= 0 && l.Step < maxSteps {
		b.last = append(b.last, make([]int, max(0, l.Step+1-len(b.last)))...)
		b.last[l.Step] = b.lines
	}
	b.open.data = binary.AppendVarint(b.open.data, kind)
	b.open.data = binary.AppendUvarint(b.open.data, uint64(len(l.Text)))
	b.open.data = append(b.open.data, l.Text...)
	b.colour.Skip(l.Text)
	if l.Partial && l.Step < maxSteps {
		if b.unfinished == nil {
			b.unfinished = make(map[int]openLine)
		}
		b.unfinished[l.Step] = openLine{n: b.lines, leaf: len(b.leaves), size: len(l.Text)}
	}
}

// extend appends a record to its step's unfinished line, and reports whether there was one.
func (b *Index) extend(l joblog.Line) bool {
	open, ok := b.unfinished[l.Step]
	if !ok {
		return false
	}
	to := &b.open
	if open.leaf < len(b.leaves) {
		b.leaves = slices.Clone(b.leaves) // snapshots share the slice
		to = &b.leaves[open.leaf]
	}
	to.more = append(to.more, continuation{open.n, l.Text})
	b.packed += len(l.Text) + continuationSize
	b.offset = l.Offset
	b.colour.Skip(l.Text)
	open.size += len(l.Text)
	b.unfinished[l.Step] = open
	if !l.Partial || open.size > joblog.MaxLine {
		delete(b.unfinished, l.Step)
	}
	return true
}

// startLeaf compresses the full leaf and starts a new one.
func (b *Index) startLeaf() {
	if b.lines > 0 {
		b.open.data = bytes.Clone(s2.Encode(nil, b.open.data)) // Encode allocates for the worst case
		b.packed += len(b.open.data)
		b.leaves = append(b.leaves, b.open)
	}
	b.open = leaf{first: b.lines + 1, colour: b.colour}
}

func (b *Index) group(step int) {
	n := len(b.groups)
	if n == 0 || step != joblog.Narwhal && step != b.groups[n-1].Step && b.groups[n-1].Step != Mixed {
		if n == maxGroups {
			step = Mixed
		}
		b.groups = append(b.groups, Group{Step: step, From: b.lines})
		n++
	}
	b.groups[n-1].To = b.lines
	if step != joblog.Narwhal {
		b.groups[n-1].Last = b.lines
	}
}

// Snapshot returns an immutable copy that can be read while lines are added to b.
func (b *Index) Snapshot() *Index {
	snap := *b
	snap.groups, snap.last = slices.Clone(b.groups), slices.Clone(b.last) // these are modified in place
	snap.unfinished = maps.Clone(b.unfinished)
	return &snap
}

// Lines returns the number of lines.
func (b *Index) Lines() int { return b.lines }

// Offset returns the log offset at which the next line starts.
func (b *Index) Offset() int64 { return b.offset }

// Size returns the index's approximate memory use in bytes.
func (b *Index) Size() int { return b.packed + cap(b.open.data) }

// Groups returns the groups of lines in order.
func (b *Index) Groups() []Group { return b.groups }

// Last returns the number of a step's last line, or 0 if it has none.
func (b *Index) Last(step int) int {
	if step < 0 || step >= len(b.last) {
		return 0
	}
	return b.last[step]
}

// HighestStep returns the highest step that has output, or joblog.Narwhal if none has.
func (b *Index) HighestStep() int { return len(b.last) - 1 }

// Read yields the lines numbered from through to, inclusive.
func (b *Index) Read(from, to int) iter.Seq[Line] {
	return func(yield func(Line) bool) {
		i, _ := slices.BinarySearchFunc(b.leaves, from+1, func(l leaf, n int) int { return l.first - n })
		if i--; b.open.first <= from {
			i = len(b.leaves)
		}
		for i = max(i, 0); i <= len(b.leaves); i++ {
			l := b.leaf(i)
			for n, record := range l.all() {
				switch {
				case n > to:
					return
				case n < from:
					l.colour.Skip(record.text)
				case !yield(b.line(n, record, &l.colour)):
					return
				}
			}
		}
	}
}

func (b *Index) line(n int, r record, colour *ansi.Colours) Line {
	line := Line{N: n, Step: r.step}
	if b.unfinished[r.step].n == n {
		line.HTML = colour.Partial(r.text)
	} else {
		line.HTML = colour.Line(r.text)
	}
	if r.command {
		line.HTML = `<span class="command">` + line.HTML + "</span>"
	}
	return line
}

// Unfinished returns the number of each step's partial line.
func (b *Index) Unfinished() map[int]int {
	numbers := make(map[int]int, len(b.unfinished))
	for step, open := range b.unfinished {
		numbers[step] = open.n
	}
	return numbers
}

// Find searches the visible text, ignoring case. It returns the numbers of the first limit matching lines and the
// total number of matches. It fails only if ctx is done.
func (b *Index) Find(ctx context.Context, text string, limit int) (numbers []int, total int, err error) {
	text = strings.ToLower(text)
	for i := range len(b.leaves) + 1 {
		if ctx.Err() != nil {
			return nil, 0, ctx.Err()
		}
		for n, record := range b.leaf(i).all() {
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

// leaf returns leaf i, decompressed. The last leaf is the open one.
func (b *Index) leaf(i int) leaf {
	if i == len(b.leaves) {
		return b.open
	}
	l := b.leaves[i]
	data, err := s2.Decode(nil, l.data)
	if err != nil {
		panic(err) // startLeaf compressed it in this process
	}
	l.data = data
	return l
}

type record struct {
	step    int
	command bool
	text    string
}

// all yields a leaf's lines with their numbers.
func (l leaf) all() iter.Seq2[int, record] {
	return func(yield func(int, record) bool) {
		data := string(l.data) // one conversion for all lines
		more := make(map[int][]byte)
		for _, c := range l.more {
			more[c.n] = append(more[c.n], c.text...)
		}
		for n, at := l.first, 0; at < len(data); n++ {
			kind, size := binary.Varint(l.data[at:])
			at += size
			length, size := binary.Uvarint(l.data[at:])
			at += size
			if !yield(n, record{int(kind >> 1), kind&1 == 1, data[at:at+int(length)] + string(more[n])}) {
				return
			}
			at += int(length)
		}
	}
}
