package commands

// This file converts the program of a pattern to an automaton. It starts from regexp2's own program, so that no second
// parser can read a pattern differently. If the automaton cannot express an instruction, it accepts more lines.

import (
	"unicode"
	"unicode/utf8"

	"github.com/dlclark/regexp2/syntax"
)

const (
	// maxNodes limits the automaton of a pattern. A larger one accepts every line.
	maxNodes = 2000
	// maxRepeats limits the nodes for x{n}. Further repetitions count as x*.
	maxRepeats = 8
)

// nfaNode is a node of a nondeterministic automaton.
type nfaNode struct {
	// consumes reports whether the node reads an ASCII character. If it is nil, the node reads nothing.
	consumes     func(c rune) bool
	consumesWide bool // it may read a character beyond ASCII
	atStart      bool // it applies only at the start of the line
	accepts      bool
	next         []*nfaNode
}

// newNFA returns the first node of an automaton that accepts each line that a pattern matches, from the start of the
// match.
func newNFA(pattern string) (*nfaNode, error) {
	tree, err := syntax.Parse(pattern, syntax.ECMAScript)
	if err != nil {
		return nil, err
	}
	code, err := syntax.Write(tree)
	if err != nil {
		return nil, err
	}

	const entry = 2 // the instruction before it handles a failed match
	b := nfaBuilder{code: code, starts: make(map[int]*nfaNode)}
	for pc := entry; pc < len(code.Codes); {
		b.last = b.nodeAt(pc)
		size := b.add(code.Codes[pc:])
		if size == 0 || b.count > maxNodes {
			return &nfaNode{accepts: true}, nil
		}

		pc += size
		b.last.next = append(b.last.next, b.nodeAt(pc))
	}
	return b.nodeAt(entry), nil
}

// nfaBuilder holds the state of newNFA.
type nfaBuilder struct {
	code   *syntax.Code
	starts map[int]*nfaNode // the first node of each instruction
	last   *nfaNode         // it leads to the next instruction
	count  int
}

func (b *nfaBuilder) nodeAt(pc int) *nfaNode {
	if b.starts[pc] == nil {
		b.starts[pc] = new(nfaNode)
		b.count++
	}
	return b.starts[pc]
}

// add adds the instruction at the start of code, and returns its size. That is 0 for an unknown instruction.
func (b *nfaBuilder) add(code []int) (size int) {
	op := syntax.InstOp(code[0])
	if op&syntax.Rtl != 0 { // a lookbehind
		b.last.accepts = true
	}

	switch op & syntax.Mask {
	case syntax.One, syntax.Notone, syntax.Set:
		b.once(b.class(op, code[1]))
		return 2
	case syntax.Multi:
		for _, c := range b.code.Strings[code[1]] {
			b.once(b.class(syntax.One|op&syntax.Ci, int(c)))
		}
		return 2
	case syntax.Onerep, syntax.Notonerep, syntax.Setrep:
		for range min(code[2], maxRepeats) {
			b.once(b.class(op, code[1]))
		}
		if code[2] > maxRepeats {
			b.repeat(b.class(op, code[1]))
		}
		return 3
	case syntax.Oneloop, syntax.Notoneloop, syntax.Setloop, syntax.Onelazy, syntax.Notonelazy, syntax.Setlazy:
		b.repeat(b.class(op, code[1]))
		return 3
	case syntax.Ref:
		b.repeat(&nfaNode{consumes: func(rune) bool { return true }, consumesWide: true})
		return 2
	}
	return b.addControl(op&syntax.Mask, code)
}

// addControl is add for an instruction that reads no text.
func (b *nfaBuilder) addControl(op syntax.InstOp, code []int) (size int) {
	switch op {
	case syntax.Lazybranch, syntax.Branchmark, syntax.Lazybranchmark:
		b.jump(code[1])
		return 2
	case syntax.Branchcount, syntax.Lazybranchcount:
		b.jump(code[1])
		return 3
	case syntax.Goto:
		b.jump(code[1])
		b.last = new(nfaNode) // unreachable
		return 2
	case syntax.Nothing, syntax.Backjump: // the second ends a negative lookahead that has matched
		b.last = new(nfaNode)
		return 1
	case syntax.Bol, syntax.Beginning, syntax.Start:
		b.last.atStart = true
		return 1
	case syntax.Stop, syntax.Getmark: // the second returns to an earlier position
		b.last.accepts = true
		return 1
	case syntax.Eol, syntax.EndZ, syntax.End, syntax.Boundary, syntax.Nonboundary, syntax.ECMABoundary,
		syntax.NonECMABoundary, syntax.Nullmark, syntax.Setmark, syntax.Setjump, syntax.Forejump:
		return 1
	case syntax.Nullcount, syntax.Setcount, syntax.Testref:
		return 2
	case syntax.Capturemark:
		return 3
	}
	return 0
}

func (b *nfaBuilder) jump(pc int) { b.last.next = append(b.last.next, b.nodeAt(pc)) }

// once appends a node that reads one character.
func (b *nfaBuilder) once(n *nfaNode) {
	b.last.next = append(b.last.next, n)
	b.last = n
}

// repeat appends a node that reads any number of characters.
func (b *nfaBuilder) repeat(n *nfaNode) {
	loop := &nfaNode{next: []*nfaNode{n}}
	n.next = []*nfaNode{loop}
	b.once(loop)
}

// class returns a node that reads the characters of an instruction's first operand.
func (b *nfaBuilder) class(op syntax.InstOp, operand int) *nfaNode {
	b.count++
	n := &nfaNode{consumesWide: true}
	switch op & syntax.Mask {
	case syntax.One, syntax.Onerep, syntax.Oneloop, syntax.Onelazy:
		n.consumes = func(c rune) bool { return c == rune(operand) }
		n.consumesWide = operand >= utf8.RuneSelf || op&syntax.Ci != 0
	case syntax.Notone, syntax.Notonerep, syntax.Notoneloop, syntax.Notonelazy:
		n.consumes = func(c rune) bool { return c != rune(operand) }
	default:
		n.consumes = b.code.Sets[operand].CharIn
	}

	if exact := n.consumes; op&syntax.Ci != 0 {
		n.consumes = func(c rune) bool { return exact(unicode.ToLower(c)) }
	}
	return n
}
