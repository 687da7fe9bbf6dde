package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// fileSet lists the files of a pipeline in the order in which they were read. As in go/token, each file has its own
// range of line numbers, so a node's Line also identifies its file after trees have been merged. A file that is included
// twice is listed twice.
type fileSet []*sourceFile

// sourceFile is an entry of a fileSet.
type sourceFile struct {
	name         string // for messages
	data         []byte
	lines        []string // data, split when a warning first needs it
	base         int      // was added to the line numbers of the file's nodes
	includedFrom string   // positions of the includes that lead to the file, innermost first; empty for a root file
}

// add appends a file, and moves the nodes of its tree to its range of line numbers.
func (s *fileSet) add(f *sourceFile, root *yaml.Node) {
	if len(*s) > 0 {
		last := (*s)[len(*s)-1]
		f.base = last.base + len(last.data) + 2 // a file has at most one more line than bytes
		shiftLines(root, f.base)
	}
	*s = append(*s, f)
}

func shiftLines(n *yaml.Node, by int) {
	n.Line += by
	for _, child := range n.Content {
		shiftLines(child, by)
	}
}

// locate returns the file of a node, and the node's line in that file.
func (s fileSet) locate(n *yaml.Node) (*sourceFile, int) {
	i, _ := slices.BinarySearchFunc(s, n.Line, func(f *sourceFile, line int) int { return f.base - line })
	f := s[max(i-1, 0)]
	return f, n.Line - f.base
}

// position formats the position of a node as FILE:LINE.
func (s fileSet) position(n *yaml.Node) string {
	f, line := s.locate(n)
	return fmt.Sprintf("%s:%d", f.name, line)
}

// errorAt returns an error at a node.
func (s fileSet) errorAt(n *yaml.Node, message string) Error {
	f, line := s.locate(n)
	return f.errorAt(line, n.Column, message)
}

func (f *sourceFile) errorAt(line, column int, message string) Error {
	if f.includedFrom != "" {
		message += includedNote + f.includedFrom + ")"
	}
	return Error{File: f.name, Line: line, Column: column, Message: message}
}

const includedNote = " (included from "

// Included reports whether the error is in an included file.
func (e Error) Included() bool { return strings.Contains(e.Message, includedNote) }

// line returns the text of a line, without its line break.
func (f *sourceFile) line(number int) (text string, ok bool) {
	if f.lines == nil {
		f.lines = strings.Split(string(f.data), "\n")
	}
	if number > len(f.lines) {
		return "", false
	}
	return strings.TrimSuffix(f.lines[number-1], "\r"), true
}
