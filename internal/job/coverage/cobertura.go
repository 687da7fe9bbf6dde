package coverage

import (
	"encoding/xml"
	"errors"
	"path"
	"strings"

	"github.com/codepr/narwhal/internal/job/reportformat"
	"github.com/codepr/narwhal/internal/lib/xmlfile"
)

// coberturaParser reads the lines of each class.
type coberturaParser struct {
	reports  *Reports
	source   string // the first directory to which file names are relative
	inSource bool
	inMethod bool // a method repeats the lines of its class, or lists its declaration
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
		if token.Name.Local == "class" {
			return p.reports.endFile()
		}
	}
	return nil
}

func (p *coberturaParser) start(e xml.StartElement) error {
	switch name := e.Name.Local; {
	case name == "project":
		return errors.New("the report is in Clover's format; write Cobertura XML or LCOV")
	case name == "source":
		p.inSource = true
	case name == "method":
		p.inMethod = true
	case name == "class":
		file, absolute := reportformat.SourcePath(xmlfile.Attr(e, "filename"))
		if !absolute {
			file, _ = reportformat.SourcePath(path.Join(strings.TrimSpace(p.source), file))
		}
		p.reports.startFile(file)
	case name == "line" && !p.inMethod:
		return p.reports.addXMLLine(e, "number", "hits")
	}
	return nil
}
