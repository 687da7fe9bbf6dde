// Package reportformat recognizes a test or coverage report by its first bytes, and normalizes the paths in it.
//
// Invariant: a file is a report only if it starts like one. Source code or a log that quotes a report is not.
// Start reading at Detect.
package reportformat

import (
	"bytes"
	"encoding/xml"
	"io"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/lib/xmlfile"
)

// HeadSize is the number of bytes that Detect needs.
const HeadSize = 4 << 10

// Format is the name of a report's format.
type Format string

// The formats.
const (
	Unknown   Format = ""
	JUnit     Format = "JUnit"
	Cobertura Format = "Cobertura"
	JaCoCo    Format = "JaCoCo"
	LCOV      Format = "LCOV"
	GoProfile Format = "Go profile"
)

// IsCoverage reports whether package coverage reads the format.
func (f Format) IsCoverage() bool { return f != Unknown && f != JUnit }

var (
	goProfileStart = lazyregexp.New(`^(?:mode: (?:set|count|atomic)\s+)+.+:\d+\.\d+,\d+\.\d+ \d+ \d`)
	lcovStart      = lazyregexp.New(`^(?:(?:TN:|#).*\s+)*SF:.+\s+(?:(?:VER|FN[A-Z]*|DA|BR[A-Z]+|L[FH]):|end_of_record)`)
)

// Detect returns the format of the file that starts with head.
func Detect(head []byte) Format {
	decoded, _ := io.ReadAll(textfile.NewReader(bytes.NewReader(head))) // only an incomplete last character can fail

	switch text := textfile.Token(decoded); {
	case strings.HasPrefix(text, "<"):
		return detectXML(head)
	case goProfileStart.MatchString(text):
		return GoProfile
	case lcovStart.MatchString(text):
		return LCOV
	}
	return Unknown
}

func detectXML(head []byte) Format {
	decoder, err := xmlfile.NewDecoder(bytes.NewReader(head))
	if err != nil {
		return Unknown
	}

	root := nextElement(decoder)
	switch root.Name.Local {
	case "testsuites", "testsuite":
		return JUnit
	case "coverage": // also the root of Clover's and SonarQube's reports
		if slices.Contains([]string{"sources", "packages"}, nextElement(decoder).Name.Local) {
			return Cobertura
		}
	case "report":
		if slices.Contains([]string{"sessioninfo", "package"}, nextElement(decoder).Name.Local) ||
			bytes.Contains(head, []byte("//JACOCO//")) {
			return JaCoCo
		}
	}
	return Unknown
}

// nextElement returns the next start tag. Its name is empty if there is none.
func nextElement(decoder *xmlfile.Decoder) xml.StartElement {
	for {
		token, err := decoder.RawToken()
		if start, ok := token.(xml.StartElement); ok || err != nil {
			return start
		}
	}
}
