// Package xmlfile decodes the XML reports that a job's tools write. They are untrusted, and often not well-formed.
//
// Invariant: a token's size is limited, entities that a report defines are never expanded, and no character stops the
// decoder. The caller limits the size and the depth of the report. Start reading at NewDecoder.
package xmlfile

import (
	"bufio"
	"encoding/xml"
	"io"
)

// Decoder reads the tokens of a report. A long text arrives as several tokens, which empty comments may separate.
type Decoder struct {
	xml *xml.Decoder
	in  *tokenLimiter
}

// NewDecoder returns a lenient decoder of a report in UTF-8, UTF-16 or ISO-8859-1. Characters that XML forbids and
// invalid UTF-8 are read as U+FFFD. Colors are removed. Unknown entities are left unchanged.
func NewDecoder(r io.Reader) (*Decoder, error) {
	in, err := newSanitizer(r)
	if err != nil {
		return nil, err
	}

	limiter := &tokenLimiter{in: bufio.NewReader(in)}
	d := xml.NewDecoder(limiter)
	d.Strict = false
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil } // already UTF-8
	return &Decoder{d, limiter}, nil
}

// Token is like xml.Decoder.Token.
func (d *Decoder) Token() (xml.Token, error) {
	d.in.startToken(d.xml.InputOffset())
	return d.xml.Token()
}

// RawToken is like xml.Decoder.RawToken.
func (d *Decoder) RawToken() (xml.Token, error) {
	d.in.startToken(d.xml.InputOffset())
	return d.xml.RawToken()
}

// Line returns the number of the line in which the last token ends.
func (d *Decoder) Line() int {
	line, _ := d.xml.InputPos()
	return line
}

// Attr returns the value of an element's attribute, or "".
func Attr(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}
