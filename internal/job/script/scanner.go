package script

import (
	"bytes"
	"strconv"
)

// indexDigits is the width of the command index that ends a marker.
const indexDigits = 6

// Scanner separates a script's markers from its output.
type Scanner struct {
	script  *Script
	output  func(p []byte)
	started func(command string)
	held    []byte // the end of the input so far, if it may be the start of a marker
}

// Scanner returns a scanner that passes the script's output to output, and calls started before the output of each
// command except the first.
func (s *Script) Scanner(output func(p []byte), started func(command string)) *Scanner {
	return &Scanner{script: s, output: output, started: started}
}

// Write scans the next part of the output.
func (s *Scanner) Write(p []byte) {
	marker := []byte(s.script.marker)
	if len(marker) == 0 {
		s.output(p)
		return
	}
	if len(s.held) > 0 {
		p, s.held = append(s.held, p...), nil
	}
	size := len(marker) + indexDigits
	for {
		at := bytes.Index(p, marker)
		if at < 0 || at+size > len(p) {
			break
		}
		s.output(p[:at])
		if i, err := strconv.Atoi(string(p[at+len(marker) : at+size])); err == nil && i > 0 && i < len(s.script.Commands) {
			s.started(s.script.Commands[i])
		}
		p = p[at+size:]
	}
	tail := max(len(p)-size+1, 0)
	if at := bytes.LastIndexByte(p[tail:], marker[0]); at >= 0 {
		if rest := p[tail+at:]; bytes.HasPrefix(marker, rest) || bytes.HasPrefix(rest, marker) {
			p, s.held = p[:tail+at], bytes.Clone(rest)
		}
	}
	s.output(p)
}

// Close passes on the output that was held back.
func (s *Scanner) Close() {
	s.output(s.held)
	s.held = nil
}
