package coverage

import (
	"errors"
	"io"
	"strings"

	"github.com/codepr/narwhal/internal/job/reportformat"
)

// lcovParser reads records. Each describes one source file, from "SF:" to "end_of_record".
type lcovParser struct {
	reports  *Reports
	isLCOV   bool
	inRecord bool
}

func (r *Reports) addLCOV(in io.Reader) error {
	p := lcovParser{reports: r}
	switch err := eachLine(in, p.read); {
	case err != nil:
		return err
	case !p.isLCOV:
		return errFormat
	case p.inRecord:
		return errTruncated
	}
	return nil
}

func (p *lcovParser) read(line string) error {
	// Text follows if two reports were joined, and the first had no final line break.
	line, ended := strings.CutPrefix(line, "end_of_record")
	if ended && p.inRecord {
		p.inRecord = false
		if err := p.reports.endFile(); err != nil {
			return err
		}
	}

	key, value, _ := strings.Cut(line, ":")
	p.isLCOV = p.isLCOV || key == "TN" || key == "SF"
	switch key {
	case "SF":
		return p.startRecord(value)
	case "DA":
		return p.addLine(value)
	}
	return nil // functions, branches and totals
}

func (p *lcovParser) startRecord(name string) error {
	if p.inRecord {
		return errors.New(`the previous file has no "end_of_record"`)
	}

	p.inRecord = true
	if name, absolute := reportformat.SourcePath(name); absolute {
		p.reports.startFile(name)
	} else {
		p.reports.startRelativeFile(name)
	}
	return nil
}

func (p *lcovParser) addLine(value string) error {
	number, rest, _ := strings.Cut(value, ",")
	count, _, _ := strings.Cut(rest, ",") // a checksum may follow
	line, ok := parseLine(number, count)
	switch {
	case !p.inRecord:
		return errors.New(`"DA:" must follow "SF:", which names the source file`)
	case !ok:
		return errors.New(`expected "DA:LINE,COUNT" with two numbers`)
	}
	return p.reports.addRegion(line)
}
