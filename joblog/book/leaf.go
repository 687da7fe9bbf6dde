package book

import (
	"encoding/binary"
	"iter"

	"github.com/codepr/narwhal/joblog/ansi"
)

// leaf holds consecutive lines. Each line is encoded as its step (shifted left, with the command flag in bit 0),
// the milliseconds since the leaf's previous line, its length and its text.
type leaf struct {
	first         int // number of the first line
	data          []byte
	colour        ansi.Colours   // style in effect before the first line
	continuations []continuation // append-only
}

type record struct {
	step    int
	command bool
	time    int64 // Unix milliseconds
	text    string
}

// all yields a leaf's lines with their numbers.
func (l leaf) all() iter.Seq2[int, record] {
	return func(yield func(int, record) bool) {
		data := string(l.data) // one conversion for all lines
		more := make(map[int][]byte)
		for _, c := range l.continuations {
			more[c.n] = append(more[c.n], c.text...)
		}
		var millis int64
		for n, at := l.first, 0; at < len(data); n++ {
			kind, size := binary.Varint(l.data[at:])
			at += size
			delta, size := binary.Varint(l.data[at:])
			at, millis = at+size, millis+delta
			length, size := binary.Uvarint(l.data[at:])
			at += size
			if !yield(n, record{int(kind >> 1), kind&1 == 1, millis, data[at:at+int(length)] + string(more[n])}) {
				return
			}
			at += int(length)
		}
	}
}
