// Package xmlfile decodes the XML reports that a job's tools write. They are untrusted, and often not well-formed.
//
// Invariant: a tag's size is limited, entities that a report defines are never expanded, and no character stops the
// decoder. The caller limits the size and the depth of the report. Start reading at NewDecoder.
package xmlfile

import (
	"encoding/xml"
	"io"
)

// NewDecoder returns a lenient decoder of a report in UTF-8, UTF-16 or ISO-8859-1. Characters that XML forbids and
// invalid UTF-8 are read as U+FFFD. Unknown entities are left unchanged.
func NewDecoder(r io.Reader) (*xml.Decoder, error) {
	in, err := newSanitizer(r)
	if err != nil {
		return nil, err
	}
	d := xml.NewDecoder(&tagLimiter{r: in})
	d.Strict = false
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil } // already UTF-8
	return d, nil
}
