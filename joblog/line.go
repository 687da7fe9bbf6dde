// Package joblog reads and writes the log of a job attempt. The file has one record per line:
//
//	<RFC 3339 time with milliseconds>\t<step index>\t<text>\n
//
// It is append-only, so a byte offset identifies a position permanently, and a follower can resume from one. The
// file's location, retention and replication belong to other packages.
//
// The step index may have a prefix. "+" marks a partial line, which the step's next record continues. "0" marks the
// echo of a command. Older versions parse both as a plain index, so they can still read the log.
//
// Invariants: each record is written by a single write to a file opened for appending, so concurrent writers, in one
// process or several, never interleave within a record. Readers always get valid UTF-8 of at most MaxLine bytes,
// whatever the file contains, because a job can write to its own log.
//
// Start reading at Writer. Follow is the reading side.
package joblog

import (
	"bytes"
	"strconv"
	"strings"
	"time"
)

// MaxLine is the maximum length of a line in bytes. The remainder of a longer line becomes the next record.
const MaxLine = 64 << 10

// Narwhal is the step index of system messages, which narwhal itself writes.
const Narwhal = -1

const (
	timeLayout = "2006-01-02T15:04:05.000Z07:00"
	maxRecord  = MaxLine + len(timeLayout) + 16
	maxScan    = 1 << 20 // a reader splits a record that has no newline after this many bytes
)

// Prefixes of a record's step index.
const (
	partialPrefix = '+'
	commandPrefix = '0'
)

// Line is a record of the log.
type Line struct {
	Time   time.Time `json:"time"`   // zero if the record has no time
	Step   int       `json:"step"`   // zero-based; Narwhal for system messages
	Text   string    `json:"text"`   // valid UTF-8 without a line feed
	Offset int64     `json:"offset"` // offset after this record, at which to resume
	// Partial is set if the step paused in the middle of a line. The step's next record continues the line.
	Partial bool `json:"partial,omitempty"`
	// Command is set if Text is the echo of a command that step CommandStep is about to run. Step is Narwhal then.
	Command     bool `json:"command,omitempty"`
	CommandStep int  `json:"command_step,omitempty"`
}

// parse parses a record without its line feed. A malformed record, which a job can produce by writing to the file
// directly, is returned verbatim as a system message.
func parse(record []byte) Line {
	stamp, rest, ok := bytes.Cut(record, []byte{'\t'})
	index, text, ok2 := bytes.Cut(rest, []byte{'\t'})
	at, errTime := time.Parse(timeLayout, string(stamp))
	step, errStep := strconv.Atoi(string(index))
	if !ok || !ok2 || errTime != nil || errStep != nil || step < Narwhal {
		return Line{Step: Narwhal, Text: sanitize(record)}
	}
	if len(index) > 1 && index[0] == commandPrefix {
		return Line{Time: at, Step: Narwhal, Text: sanitize(text), Command: true, CommandStep: step}
	}
	return Line{Time: at, Step: step, Text: sanitize(text), Partial: index[0] == partialPrefix}
}

func sanitize(text []byte) string {
	if len(text) > MaxLine {
		text = text[:runeStart(text, MaxLine)]
	}
	return strings.ToValidUTF8(string(text), "\uFFFD")
}
