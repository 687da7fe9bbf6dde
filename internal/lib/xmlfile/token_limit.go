package xmlfile

import (
	"bufio"
	"fmt"
	"unicode/utf8"
)

const (
	// maxTag limits the size of a tag or a comment, in bytes. The decoder stores every attribute and so uses many times
	// that much memory. The limit is generous because a failure message can be an attribute.
	maxTag = 1 << 20
	// textChunk is the size after which a text is continued in another token.
	textChunk    = 64 << 10
	maxReference = len("&#x0010ffff;")
	cdataStart   = "<![CDATA["
)

var errTagTooLarge = fmt.Errorf("an XML tag is larger than %d bytes", maxTag)

// tokenLimiter limits the size of each token, because encoding/xml holds a whole token in memory. It divides a long
// text by inserting markup, and fails for any other long token.
type tokenLimiter struct {
	in       *bufio.Reader
	inserted string // is read before in
	offset   int64  // bytes returned so far
	last     byte

	// The current token.
	head         [len(cdataStart)]byte
	size         int
	referenceEnd int // the size at which the last entity reference has ended for certain
}

// startToken starts a token at an offset. The decoder has read its first byte already if a text precedes it.
func (t *tokenLimiter) startToken(offset int64) {
	t.head[0] = t.last
	t.size = int(t.offset - offset)
	t.referenceEnd = 0
}

// ReadByte keeps encoding/xml from reading ahead.
func (t *tokenLimiter) ReadByte() (b byte, err error) {
	if t.size > maxTag {
		return 0, errTagTooLarge
	}
	if t.size >= textChunk && t.inserted == "" {
		t.inserted = t.separator()
	}

	if t.inserted != "" {
		b, t.inserted = t.inserted[0], t.inserted[1:]
	} else if b, err = t.in.ReadByte(); err != nil {
		return 0, err
	}

	if t.size < len(t.head) {
		t.head[t.size] = b
	}
	if b == '&' {
		t.referenceEnd = t.size + maxReference
	}
	t.last = b
	t.size++
	t.offset++
	return b, nil
}

// Read implements io.Reader, which xml.NewDecoder requires. The decoder uses only ReadByte.
func (t *tokenLimiter) Read(p []byte) (n int, err error) {
	for ; n < len(p); n++ {
		if p[n], err = t.ReadByte(); err != nil {
			break
		}
	}
	return n, err
}

// separator returns the markup that ends the current token here without changing the text, or "" if there is none.
func (t *tokenLimiter) separator() string {
	next, err := t.in.Peek(2)
	if err != nil || !utf8.RuneStart(next[0]) || t.last == '\r' && next[0] == '\n' {
		return ""
	}

	inCDATAEnd := t.last == ']' && (next[0] == '>' || string(next) == "]>")
	inReference := t.size < t.referenceEnd && next[0] != '&'
	switch {
	case string(t.head[:]) == cdataStart && !inCDATAEnd:
		return "]]>" + cdataStart
	case t.head[0] != '<' && !inReference:
		return "<!---->"
	}
	return ""
}
