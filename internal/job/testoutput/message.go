package testoutput

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// partSize is the size in bytes of each part of a long message.
const partSize = fsm.MaxFailureText * 2 / 5

// message collects the first and the last lines of a test's output. An error can be at either end. A nil message
// discards its lines.
type message struct {
	head, tail         []string
	headSize, tailSize int
	shortened          bool
}

func (m *message) add(line string) {
	if m == nil {
		return
	}

	if m.headSize < partSize {
		m.head = append(m.head, line)
		m.headSize += len(line) + 1
		return
	}

	m.tail = append(m.tail, line)
	m.tailSize += len(line) + 1
	for m.tailSize > partSize && len(m.tail) > 1 {
		m.tailSize -= len(m.tail[0]) + 1
		m.tail = m.tail[1:]
		m.shortened = true
	}
}

// String returns the lines without their common indentation.
func (m *message) String() string {
	if m == nil {
		return ""
	}

	lines := slices.Concat(m.head, m.tail)
	indent := partSize
	for _, line := range lines {
		if n := indentOf(line); n < len(line) {
			indent = min(indent, n)
		}
	}
	for i, line := range lines {
		lines[i] = line[min(indent, len(line)):]
	}

	if m.shortened {
		lines = slices.Insert(lines, len(m.head), display.Ellipsis)
	}
	return strings.Trim(strings.Join(lines, "\n"), "\n")
}

// failure is a failed test whose output is still being read.
type failure struct {
	suite, name string
	text        message
}

func (f *failure) testCase() fsm.TestCase {
	return fsm.TestCase{Suite: f.suite, Name: f.name, Text: f.text.String()}
}
