package xmlfile

import (
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
)

// textOf returns all text of a document, and the size of its largest token.
func textOf(t *testing.T, d xml.TokenReader) (text string, largest int) {
	t.Helper()
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return text, largest
		}
		if err != nil {
			t.Fatal(err)
		}
		if data, ok := token.(xml.CharData); ok {
			text += string(data)
			largest = max(largest, len(data))
		}
	}
}

// Each position of the text, and of the markup after it, is at the end of a chunk once.
func TestLongTextArrivesUnchangedInChunks(t *testing.T) {
	const text = "€\r\n&lt;&#65;]"
	for start, end := range map[string]string{"": "", " " + cdataStart: "]]>"} {
		var document strings.Builder
		for shift := range len(start+text+end) + 2 {
			document.WriteString("<a>" + start + strings.Repeat("x", textChunk-shift) + text + end + "</a>")
		}
		document.WriteString("<a>" + start + strings.Repeat(text, textChunk/4) + end + "</a>")

		d, err := NewDecoder(strings.NewReader(document.String()))
		if err != nil {
			t.Fatal(err)
		}
		got, largest := textOf(t, d)
		want, _ := textOf(t, xml.NewDecoder(strings.NewReader(document.String())))
		if got != want || largest > textChunk+len(text) {
			t.Errorf("after %q: got %d bytes, want %d; the largest token has %d", start, len(got), len(want), largest)
		}
	}
}

func TestLongMarkupIsRejected(t *testing.T) {
	for _, start := range []string{"<!--", "<?a ", "<!DOCTYPE ", `<a b="`} {
		d, err := NewDecoder(strings.NewReader(start + strings.Repeat("x", maxTag)))
		if err == nil {
			_, err = d.RawToken()
		}
		if !errors.Is(err, errTagTooLarge) {
			t.Errorf("%s: got %v", start, err)
		}
	}
}
