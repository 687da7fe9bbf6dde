package commands

import (
	"encoding/binary"
	"slices"
	"unicode/utf8"
)

// maxStates limits the memory of a prefilter to about 1 MiB. A line that needs a further state may match.
const maxStates = 500

// prefilter finds the lines that none of several patterns can match, with one table lookup for each byte. It is a
// deterministic automaton whose states are created when a line first reaches them.
type prefilter struct {
	entries []*nfaNode
	start   *dfaState
	states  map[string]*dfaState // by the IDs of their nodes
	ids     map[*nfaNode]uint32
}

// dfaState is a set of nodes that read a character.
type dfaState struct {
	next  [256]*dfaState // nil if it is not known yet, and for control characters
	nodes []*nfaNode
}

// accepted is the state after text that may match. It has no transitions.
var accepted = new(dfaState)

func newPrefilter(entries []*nfaNode) *prefilter {
	f := &prefilter{entries: entries, states: make(map[string]*dfaState), ids: make(map[*nfaNode]uint32)}
	f.start = f.state(nil, true)
	return f
}

// mayMatch returns false only if no pattern matches the line's text, as ansi.Text returns it.
func (f *prefilter) mayMatch(line []byte) bool {
	s := f.start
	for i := 0; i < len(line); i++ {
		c := line[i]
		next := s.next[c]
		if next == s { // most bytes; the processor need not wait for their lookups
			continue
		}
		if next != nil {
			s = next
			continue
		}

		if s == accepted {
			return true
		}
		if isControl := c < ' ' && c != '\t' || c == 0x7f; !isControl {
			s.next[c] = f.step(s, c)
			s = s.next[c]
			continue
		}

		n := colourLength(line[i:])
		if n == 0 {
			return true
		}
		i += n - 1
	}
	return s == accepted
}

// colourLength returns the length of the colour sequence at the start of text, or 0.
func colourLength(text []byte) int {
	if len(text) < 3 || text[0] != 0x1b || text[1] != '[' {
		return 0
	}

	for i, c := range text[2:] {
		if c == 'm' {
			return i + 3
		}
		if c != ';' && (c < '0' || c > '9') {
			break
		}
	}
	return 0
}

// step returns the state after a byte.
func (f *prefilter) step(s *dfaState, c byte) *dfaState {
	isWide := c >= utf8.RuneSelf

	var next []*nfaNode
	for _, n := range s.nodes {
		if isWide { // the byte may continue a character, or belong to one that ansi.Text removes
			next = append(next, n)
		}
		if isWide && n.consumesWide || !isWide && n.consumes(rune(c)) {
			next = append(next, n.next...)
		}
	}
	return f.state(next, false)
}

// state returns the state with all nodes that can be reached from the given ones, or from the start of a pattern.
func (f *prefilter) state(pending []*nfaNode, atStart bool) *dfaState {
	var nodes []*nfaNode
	var ids []uint32
	seen := make(map[*nfaNode]bool)
	for pending = append(pending, f.entries...); len(pending) > 0; pending = pending[1:] {
		n := pending[0]
		switch {
		case seen[n] || n.atStart && !atStart:
		case n.accepts:
			return accepted
		case n.consumes == nil:
			pending = append(pending, n.next...)
		default:
			nodes = append(nodes, n)
			ids = append(ids, f.id(n))
		}
		seen[n] = true
	}

	slices.Sort(ids)
	key, _ := binary.Append(nil, binary.NativeEndian, ids) // it fails only for other types
	if s := f.states[string(key)]; s != nil {
		return s
	}
	if len(f.states) == maxStates {
		return accepted
	}

	s := &dfaState{nodes: nodes}
	f.states[string(key)] = s
	return s
}

func (f *prefilter) id(n *nfaNode) uint32 {
	if _, ok := f.ids[n]; !ok {
		f.ids[n] = uint32(len(f.ids))
	}
	return f.ids[n]
}
