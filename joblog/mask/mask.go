// Package mask replaces secret values in text with Stars. It also masks the encodings in which programs commonly
// print a value (see forms), and finds matches that span several writes. The caller decides which values are secret.
//
// Invariant: a Stream's output never contains any form of a secret, however the input is split. Input that may be
// the start of a secret is held back.
//
// Start reading at Stream.
package mask

import (
	"slices"
	"strings"
)

// Stars replaces a secret.
const Stars = "***"

// MinLength is the minimum length in bytes of a masked value. Masking a shorter value would hide much of the log,
// and the value could be guessed from the rest.
const MinLength = 4

// automaton is an immutable Aho-Corasick automaton that matches all forms of the secrets.
type automaton struct {
	nodes []node
	roots [256]int32
	// pairs is a bitmap of the first two bytes of every form. It lets the scan skip almost all of a log.
	pairs [1 << 16 / 64]uint64
	// fours is a bitmap of the hashes of the first four bytes of every form; no form is shorter. It filters out most
	// false positives of pairs before the automaton runs.
	fours [1 << hashBits / 64]uint64
}

const hashBits = 18

// hash is Knuth's multiplicative hash (The Art of Computer Programming, 6.4).
func hash(a, b, c, d byte) uint32 {
	return (uint32(a) | uint32(b)<<8 | uint32(c)<<16 | uint32(d)<<24) * 2654435761 >> (32 - hashBits)
}

// node is a prefix of a form. Its children form a linked list, because almost all nodes have only one.
type node struct {
	child, next int32 // 0 means none; the root is never a child
	fail        int32 // the longest proper suffix that is also a prefix
	depth       int32
	match       int32 // length of the longest form that ends here; 0 if none
	label       byte
}

// newAutomaton returns nil if there is nothing to mask.
func newAutomaton(values []string) *automaton {
	s := &automaton{nodes: make([]node, 1, 256)}
	tokens := 0
	for _, value := range values {
		formsOf := forms
		if isSignedToken(value) {
			tokens++
			if tokens > maxFullTokens {
				formsOf = tokenForms
			}
		}
		for _, form := range formsOf(value) {
			s.add(form)
		}
	}
	if len(s.nodes) == 1 {
		return nil
	}
	s.link()
	return s
}

func (s *automaton) add(form string) {
	pair := uint(form[0])<<8 | uint(form[1])
	s.pairs[pair/64] |= 1 << (pair % 64)
	four := hash(form[0], form[1], form[2], form[3])
	s.fours[four/64] |= 1 << (four % 64)
	at := int32(0)
	for i := range len(form) {
		to := s.child(at, form[i])
		if to == 0 {
			to = int32(len(s.nodes))
			n := node{label: form[i], depth: int32(i) + 1}
			if at == 0 {
				s.roots[form[i]] = to
			} else {
				n.next, s.nodes[at].child = s.nodes[at].child, to
			}
			s.nodes = append(s.nodes, n)
		}
		at = to
	}
	s.nodes[at].match = s.nodes[at].depth
}

func (s *automaton) child(at int32, label byte) int32 {
	if at == 0 {
		return s.roots[label]
	}
	to := s.nodes[at].child
	for to != 0 && s.nodes[to].label != label {
		to = s.nodes[to].next
	}
	return to
}

// link computes the failure links and propagates matches along them, in breadth-first order.
func (s *automaton) link() {
	queue := make([]int32, 0, len(s.nodes))
	for _, root := range s.roots {
		if root != 0 {
			queue = append(queue, root)
		}
	}
	for i := 0; i < len(queue); i++ {
		at := queue[i]
		for to := s.nodes[at].child; to != 0; to = s.nodes[to].next {
			fail := s.step(s.nodes[at].fail, s.nodes[to].label)
			s.nodes[to].fail = fail
			s.nodes[to].match = max(s.nodes[to].match, s.nodes[fail].match)
			queue = append(queue, to)
		}
	}
}

func (s *automaton) step(at int32, label byte) int32 {
	for {
		if to := s.child(at, label); to != 0 || at == 0 {
			return to
		}
		at = s.nodes[at].fail
	}
}

// String masks a complete text.
func (s *Set) String(text string) string {
	if s == nil {
		return text
	}
	in := Stream{source: s}
	return string(in.Close(in.Append(nil, []byte(text))))
}

// Stream masks input that arrives in chunks. It is not safe for concurrent use.
type Stream struct {
	source *Set
	set    *automaton // of source, as of the last chunk
	state  int32
	held   []byte // input that has not been emitted yet
	from   int64  // input offset of held
	// spans are the secret ranges of held, sorted and disjoint.
	spans []span
}

type span struct {
	start, end int64
	emitted    bool // it started before held, so its stars are already emitted
}

// Stream returns a new Stream. If s is nil, the stream passes its input through unchanged.
func (s *Set) Stream() *Stream { return &Stream{source: s} }

// Append consumes the next chunk of input, and appends to out the output that later input cannot change.
func (s *Stream) Append(out, chunk []byte) []byte {
	s.refresh()
	if s.set == nil {
		return append(out, chunk...)
	}
	for len(chunk) > 0 {
		if s.state == 0 { // at the root, nothing is held
			n := s.set.safePrefixLen(chunk)
			out = append(out, chunk[:n]...)
			s.from += int64(n)
			if chunk = chunk[n:]; len(chunk) == 0 {
				break
			}
		}
		s.state = s.set.step(s.state, chunk[0])
		s.held = append(s.held, chunk[0])
		chunk = chunk[1:]
		if n := s.set.nodes[s.state].match; n > 0 {
			s.addSpan(s.from+int64(len(s.held)), int64(n))
		}
		if s.state == 0 {
			out = s.emit(out, len(s.held))
		}
	}
	return s.emit(out, len(s.held)-int(s.set.nodes[s.state].depth))
}

// refresh switches to the current values of the Set, and scans the held input again.
func (s *Stream) refresh() {
	current := s.source.automaton()
	if current == s.set {
		return
	}
	s.set, s.state = current, 0
	s.spans = slices.DeleteFunc(s.spans, func(sp span) bool { return !sp.emitted }) // the scan finds the others again
	for i, b := range s.held {
		s.state = s.set.step(s.state, b)
		if n := s.set.nodes[s.state].match; n > 0 {
			s.addSpan(s.from+int64(i+1), int64(n))
		}
	}
}

// Close ends the input and appends the held-back output to out.
func (s *Stream) Close(out []byte) []byte {
	s.refresh()
	out = s.emit(out, len(s.held))
	s.state = 0
	return out
}

// safePrefixLen returns the length of a prefix of chunk in which no form can start.
func (s *automaton) safePrefixLen(chunk []byte) int {
	for i := 1; i < len(chunk); i++ {
		pair := uint(chunk[i-1])<<8 | uint(chunk[i])
		if s.pairs[pair/64]&(1<<(pair%64)) == 0 {
			continue
		}
		if i+2 < len(chunk) {
			if four := hash(chunk[i-1], chunk[i], chunk[i+1], chunk[i+2]); s.fours[four/64]&(1<<(four%64)) == 0 {
				continue
			}
		}
		return i - 1
	}
	if s.roots[chunk[len(chunk)-1]] != 0 {
		return len(chunk) - 1
	}
	return len(chunk)
}

// addSpan marks the n bytes before end as secret, and merges overlapping spans.
func (s *Stream) addSpan(end, n int64) {
	merged := span{start: end - n, end: end}
	for len(s.spans) > 0 {
		last := s.spans[len(s.spans)-1]
		if last.end <= merged.start {
			break
		}
		merged = span{min(merged.start, last.start), max(merged.end, last.end), last.emitted}
		s.spans = s.spans[:len(s.spans)-1]
	}
	s.spans = append(s.spans, merged)
}

// emit moves the first n held bytes to out, replacing the spans with Stars.
func (s *Stream) emit(out []byte, n int) []byte {
	to, at := s.from+int64(n), s.from
	done := 0
	for i := range s.spans {
		sp := &s.spans[i]
		if sp.start >= to {
			break
		}
		out = append(out, s.held[at-s.from:sp.start-s.from]...)
		if !sp.emitted {
			out = append(out, Stars...)
		}
		if at = sp.end; at > to {
			sp.start, sp.emitted, at = to, true, to
			break
		}
		done++
	}
	out = append(out, s.held[at-s.from:n]...)
	s.held = s.held[:copy(s.held, s.held[n:])]
	s.spans = s.spans[:copy(s.spans, s.spans[done:])]
	s.from = to
	return out
}

func longEnough(form string) bool {
	return len(form) >= MinLength && strings.Trim(form, " \t\r\n") != ""
}
