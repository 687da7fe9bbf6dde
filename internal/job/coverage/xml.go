package coverage

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"

	"github.com/codepr/narwhal/internal/lib/xmlfile"
)

// xmlFormat reads the tokens inside the root element of a report. It ignores the report's totals, because they cannot
// be merged.
type xmlFormat interface {
	read(xml.Token) error
}

// xmlParser selects the format of each root element. A file has several if reports were joined.
type xmlParser struct {
	reports *Reports
	root    string
	format  xmlFormat // nil outside a root element
}

func (r *Reports) addXML(in io.Reader) error {
	decoder, err := xmlfile.NewDecoder(in)
	if err != nil {
		return err
	}

	p := xmlParser{reports: r}
	for {
		token, err := decoder.RawToken() // unlike Token, it uses no memory for nested elements
		syntax, isSyntax := errors.AsType[*xml.SyntaxError](err)
		switch {
		case errors.Is(err, io.EOF) && p.root != "" && p.format == nil:
			return nil
		case errors.Is(err, io.EOF), isSyntax && syntax.Msg == "unexpected EOF":
			return errTruncated
		case err != nil:
			return err
		}

		if err := p.read(token); err != nil {
			return fmt.Errorf("line %d: %w", decoder.Line(), err)
		}
	}
}

func (p *xmlParser) read(token xml.Token) error {
	if end, ok := token.(xml.EndElement); ok && end.Name.Local == p.root {
		p.format = nil
	}
	if p.format != nil {
		return p.format.read(token)
	}

	start, ok := token.(xml.StartElement)
	if !ok {
		return nil
	}
	p.root = start.Name.Local
	switch p.root {
	case "coverage":
		p.format = &coberturaParser{reports: p.reports}
	case "report":
		p.format = &jacocoParser{reports: p.reports}
	default:
		return fmt.Errorf("the root element is <%s>: %w", p.root, errFormat)
	}
	return nil
}

// addXMLLine adds a <line> element to the current file. number and count name its attributes.
func (r *Reports) addXMLLine(e xml.StartElement, number, count string) error {
	line, ok := parseLine(xmlfile.Attr(e, number), xmlfile.Attr(e, count))
	if !ok {
		return fmt.Errorf("<line> needs numbers in the attributes %q and %q", number, count)
	}
	return r.addRegion(line)
}
