package xmlfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// sanitizer converts a report to UTF-8 and replaces the characters that XML forbids. encoding/xml would stop at the
// first one. It removes colors.
type sanitizer struct {
	in      *bufio.Reader
	latin1  bool // the input is ISO-8859-1
	pending []byte
}

var encodingPattern = lazyregexp.New(`^\s*<\?xml[^>]*\sencoding\s*=\s*["']([^"']*)["']`)

// newSanitizer detects the report's encoding from its first bytes.
func newSanitizer(r io.Reader) (*sanitizer, error) {
	s := &sanitizer{in: bufio.NewReaderSize(r, 32<<10)}
	head, err := s.in.Peek(1 << 10)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		_, err = s.in.Discard(3)
		return s, err
	case textfile.IsUTF16(head): // the BOM wins over the declaration, which a PowerShell redirect leaves at UTF-8
		s.in = bufio.NewReaderSize(textfile.NewUTF16Reader(s.in), s.in.Size())
		return s, nil
	case bytes.HasPrefix(head, []byte("<\x00")) || bytes.HasPrefix(head, []byte("\x00<")):
		return nil, errors.New("the report is UTF-16 without a byte order mark; write it as UTF-8")
	}
	declared := encodingPattern.FindSubmatch(head)
	if declared == nil {
		return s, nil
	}
	switch strings.ToLower(string(declared[1])) {
	case "utf-8", "utf8", "us-ascii", "ascii":
	case "iso-8859-1", "latin1", "latin-1", "windows-1252": // windows-1252 differs only in some quotes and dashes
		s.latin1 = true
	default:
		return nil, fmt.Errorf("unsupported encoding %q; use UTF-8 or ISO-8859-1", declared[1])
	}
	return s, nil
}

func (s *sanitizer) Read(p []byte) (n int, err error) {
	for n < len(p) {
		if len(s.pending) == 0 {
			if n > 0 && s.in.Buffered() == 0 {
				return n, nil
			}
			if s.pending, err = s.next(); err != nil {
				return n, err
			}
		}
		k := copy(p[n:], s.pending)
		s.pending = s.pending[k:]
		n += k
	}
	return n, nil
}

// isPlain reports whether b can be copied unchanged: ASCII other than "&", "#" and the forbidden control characters.
func isPlain(b byte) bool {
	return b >= 0x20 && b < 0x7f && b != '&' && b != '#' || b == '\n' || b == '\t' || b == '\r'
}

// next returns a run of plain bytes, one sanitized character, or nothing for a color. The result is valid until
// the next call.
func (s *sanitizer) next() ([]byte, error) {
	if _, err := s.in.Peek(1); err != nil {
		return nil, err
	}
	buf, _ := s.in.Peek(s.in.Buffered())
	n := 0
	for n < len(buf) && isPlain(buf[n]) {
		n++
	}
	if n > 0 {
		_, err := s.in.Discard(n)
		return buf[:n], err
	}

	first := buf[0]
	if first < utf8.RuneSelf && s.skipColor() {
		return nil, nil
	}
	if first == '&' {
		return s.reference()
	}
	if s.latin1 {
		b, err := s.in.ReadByte()
		return encodeRune(rune(b)), err
	}
	r, _, err := s.in.ReadRune() // U+FFFD for invalid UTF-8
	return encodeRune(r), err
}

// maxColor limits the length of a color's escape sequence.
const maxColor = 48

// colorStarts has the start of a color with each form of the escape character. pytest writes the last one.
var colorStarts = []string{"\x1b[", "&#27;[", "&#x1b;[", "&#x1B;[", "#x1B["}

// skipColor discards the escape sequence of a color, and reports whether one was next.
func (s *sanitizer) skipColor() bool {
	buf, _ := s.in.Peek(maxColor) // a short result has no color, and the error recurs

	for _, start := range colorStarts {
		rest, ok := bytes.CutPrefix(buf, []byte(start))
		if !ok {
			continue
		}

		if rest, ok = bytes.CutPrefix(bytes.TrimLeft(rest, "0123456789;"), []byte("m")); ok {
			_, _ = s.in.Discard(len(buf) - len(rest)) // they are buffered
		}
		return ok
	}
	return false
}

// reference handles an "&". It replaces a numeric reference to a forbidden character with U+FFFD, and otherwise
// passes the "&" through.
func (s *sanitizer) reference() ([]byte, error) {
	buf, _ := s.in.Peek(maxReference)
	end := bytes.IndexByte(buf, ';')
	if end > 2 && buf[1] == '#' {
		digits, base := string(buf[2:end]), 10
		if hex, ok := strings.CutPrefix(digits, "x"); ok {
			digits, base = hex, 16
		}
		if n, err := strconv.ParseUint(digits, base, 32); err == nil && (n > utf8.MaxRune || !isXMLChar(rune(n))) {
			_, err := s.in.Discard(end + 1)
			return []byte("\ufffd"), err
		}
	}
	_, err := s.in.Discard(1)
	return []byte("&"), err
}

func encodeRune(r rune) []byte {
	if !isXMLChar(r) {
		r = utf8.RuneError
	}
	return utf8.AppendRune(nil, r)
}

// isXMLChar reports whether r matches the Char production of XML 1.0.
func isXMLChar(r rune) bool {
	return r == '\t' || r == '\n' || r == '\r' ||
		r >= 0x20 && r <= 0xd7ff || r >= 0xe000 && r <= 0xfffd || r >= 0x10000 && r <= utf8.MaxRune
}
