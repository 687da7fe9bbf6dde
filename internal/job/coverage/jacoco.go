package coverage

import (
	"encoding/xml"
	"path"

	"github.com/codepr/narwhal/internal/lib/xmlfile"
)

// jacocoParser reads the lines of each source file. A line is covered if one of its instructions ran.
type jacocoParser struct {
	reports *Reports
	pkg     string
}

func (p *jacocoParser) read(token xml.Token) error {
	switch e := token.(type) {
	case xml.StartElement:
		switch e.Name.Local {
		case "package":
			p.pkg = xmlfile.Attr(e, "name")
		case "sourcefile":
			p.reports.startRelativeFile(path.Join(p.pkg, xmlfile.Attr(e, "name")))
		case "line":
			return p.reports.addXMLLine(e, "nr", "ci")
		}
	case xml.EndElement:
		if e.Name.Local == "sourcefile" {
			return p.reports.endFile()
		}
	}
	return nil
}
