package xmlfile

import (
	"fmt"
	"io"
)

// maxTag limits the size of a tag with its attributes, in bytes. The decoder stores every attribute and so uses many
// times that much memory. The limit is generous because a failure message can be an attribute.
const maxTag = 1 << 20

var errTagTooLarge = fmt.Errorf("an XML tag is larger than %d bytes", maxTag)

// tagLimiter is a reader that fails when a tag exceeds maxTag. It does not track comments or CDATA: every "<" starts
// a new tag.
type tagLimiter struct {
	r     io.Reader
	size  int  // bytes in the current tag; 0 outside a tag
	quote byte // the open quote character in the tag, or 0
}

func (t *tagLimiter) Read(p []byte) (int, error) {
	n, err := t.r.Read(p)
	for _, b := range p[:n] {
		switch {
		case b == '<':
			t.size, t.quote = 1, 0
		case t.size == 0:
		case t.size == 1 && (b == '!' || b == '?' || b == ' '):
			t.size = 0
		case t.quote != 0:
			if b == t.quote {
				t.quote = 0
			}
			t.size++
		case b == '>':
			t.size = 0
		case b == '"' || b == '\'':
			t.quote = b
			t.size++
		default:
			t.size++
		}
		if t.size > maxTag {
			return 0, errTagTooLarge
		}
	}
	return n, err
}
