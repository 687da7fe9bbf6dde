package coverage

import (
	"encoding/xml"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"path"
	"strings"

	"github.com/codepr/narwhal/internal/lib/xmlfile"
)

// coberturaParser reads the lines of each class. It ignores the totals in the report, because they cannot be merged.
type coberturaParser struct {
	reports  *Reports
	started  bool   // the root element has started
	ended    bool   // the root element has ended
	source   string // the first directory to which file names are relative
	inSource bool
	inMethod bool   // a method repeats the lines of its class, or lists its declaration
	file     uint64 // of the current class
}

func (r *Reports) addCobertura(in io.Reader) error {
	decoder, err := xmlfile.NewDecoder(in)
	if err != nil {
		return err
	}
	p := coberturaParser{reports: r}
	for {
		token, err := decoder.RawToken() // unlike Token, it uses no memory for nested elements
		syntax, isSyntax := errors.AsType[*xml.SyntaxError](err)
		switch {
		case errors.Is(err, io.EOF) && p.ended:
			return nil
		case errors.Is(err, io.EOF), isSyntax && syntax.Msg == "unexpected EOF":
			return errTruncated
		case err != nil:
			return err
		}
		if err := p.read(token); err != nil {
			line, _ := decoder.InputPos()
			return fmt.Errorf("line %d: %w", line, err)
		}
	}
}

func (p *coberturaParser) read(token xml.Token) error {
	switch token := token.(type) {
	case xml.StartElement:
		return p.start(token)
	case xml.CharData:
		if p.inSource && p.source == "" {
			p.source = string(token)
		}
	case xml.EndElement:
		p.inSource = false
		p.inMethod = p.inMethod && token.Name.Local != "method"
		p.ended = token.Name.Local == "coverage"
	}
	return nil
}

func (p *coberturaParser) start(e xml.StartElement) error {
	switch name := e.Name.Local; {
	case name == "coverage":
		*p = coberturaParser{reports: p.reports, started: true}
	case !p.started:
		return fmt.Errorf("the root element is <%s>: %w", name, errFormat)
	case name == "project":
		return errors.New("the report is in Clover's format; write Cobertura XML or LCOV")
	case name == "source":
		p.inSource = true
	case name == "method":
		p.inMethod = true
	case name == "class":
		file, absolute := sourcePath(attr(e, "filename"))
		if !absolute {
			file, _ = sourcePath(path.Join(strings.TrimSpace(p.source), file))
		}
		p.file = maphash.String(seed, file)
	case name == "line" && !p.inMethod:
		line, covered, ok := parseLine(attr(e, "number"), attr(e, "hits"))
		if !ok {
			return errors.New(`<line> needs numbers in the attributes "number" and "hits"`)
		}
		return p.reports.add(region{file: p.file, line: line}, 1, covered)
	}
	return nil
}

func attr(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}
