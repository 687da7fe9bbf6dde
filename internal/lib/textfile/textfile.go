// Package textfile decodes text files that users save with an editor or a shell: UTF-8 with or without a byte order
// mark (BOM), and UTF-16 with one, which Windows PowerShell writes by default.
//
// Invariant: input without a BOM is never transcoded, so binary values pass through Decode unchanged.
// The package does no I/O of its own. Start reading at Decode.
package textfile

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"unicode"

	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const bom = '\ufeff'

// IsUTF16 reports whether data starts with a UTF-16 BOM.
func IsUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff"))
}

// NewUTF16Reader converts UTF-16 that starts with a BOM to UTF-8. Invalid code units become U+FFFD.
func NewUTF16Reader(r io.Reader) io.Reader {
	return transform.NewReader(r, xunicode.UTF16(xunicode.LittleEndian, xunicode.UseBOM).NewDecoder())
}

// NewReader is Decode for a stream. Invalid UTF-16 becomes U+FFFD.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, xunicode.BOMOverride(transform.Nop))
}

// ScanLines is a bufio.SplitFunc for lines that end in LF, CRLF or CR.
func ScanLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	i := bytes.IndexAny(data, "\r\n")
	if i < 0 || data[i] == '\n' || i == len(data)-1 || data[i+1] == '\n' {
		return bufio.ScanLines(data, atEOF)
	}
	return i + 1, data[:i], nil
}

// Decode removes a leading BOM and converts UTF-16 to UTF-8. If data starts with a UTF-16 BOM but is not valid
// UTF-16, Decode returns it unchanged.
func Decode(data []byte) []byte {
	if !IsUTF16(data) {
		return bytes.TrimPrefix(data, []byte(string(bom)))
	}
	text, err := io.ReadAll(NewUTF16Reader(bytes.NewReader(data)))
	if err != nil || bytes.ContainsRune(text, unicode.ReplacementChar) {
		return data
	}
	return text
}

// Token decodes a file that holds one value, and removes the whitespace around the value. That includes the no-break
// and zero-width spaces that come with text copied from a web page.
func Token(data []byte) string {
	return strings.TrimFunc(string(Decode(data)), func(c rune) bool {
		return unicode.IsSpace(c) || c == bom || c == '\u200b'
	})
}

// Lines decodes a file and splits it into lines that end in LF or CRLF, or in CR if the file has no LF.
// A BOM is removed from every line, because concatenating files leaves one in the middle.
func Lines(data []byte) []string {
	text, end := string(Decode(data)), "\n"
	if !strings.Contains(text, end) {
		end = "\r"
	}
	lines := strings.Split(text, end)
	for i, line := range lines {
		lines[i] = strings.TrimRight(strings.TrimPrefix(line, string(bom)), "\r")
	}
	return lines
}
