package coverage

import (
	"errors"
	"hash/maphash"
	"io"
	"maps"
	"slices"
	"strings"
)

// lcovRecord is the part of an LCOV report from "SF:" to "end_of_record". It describes one source file.
type lcovRecord struct {
	name    string
	covered map[int]bool // by line
}

func (r *Reports) addLCOV(in io.Reader) error {
	var record *lcovRecord
	isLCOV := false
	err := eachLine(in, func(line string) error {
		key, value, _ := strings.Cut(line, ":")
		isLCOV = isLCOV || key == "TN" || key == "SF"
		switch {
		case key == "SF" && record != nil:
			return errors.New(`the previous file has no "end_of_record"`)
		case key == "SF":
			record = &lcovRecord{value, make(map[int]bool)}
		case key == "DA":
			return record.addLine(value)
		case strings.HasPrefix(key, "end_of_record") && record != nil:
			ended := record
			record = nil
			if key == "end_of_recordSF" { // two reports were joined, and the first had no final line break
				record = &lcovRecord{value, make(map[int]bool)}
			}
			return r.addRecord(ended)
		}
		return nil // functions, branches and totals
	})
	switch {
	case err != nil:
		return err
	case !isLCOV:
		return errFormat
	case record != nil:
		return errTruncated
	}
	return nil
}

func (f *lcovRecord) addLine(value string) error {
	number, rest, _ := strings.Cut(value, ",")
	count, _, _ := strings.Cut(rest, ",") // a checksum may follow
	line, covered, ok := parseLine(number, count)
	switch {
	case f == nil:
		return errors.New(`"DA:" must follow "SF:", which names the source file`)
	case !ok:
		return errors.New(`expected "DA:LINE,COUNT" with two numbers`)
	case len(f.covered) == maxRegions:
		return errTooMany
	}
	f.covered[line] = f.covered[line] || covered
	return nil
}

// addRecord adds a source file. LCOV does not say what a relative path starts from, and each package of a monorepo
// may have a src/index.ts. Files with a relative path are therefore the same only if they also list the same lines.
func (r *Reports) addRecord(f *lcovRecord) error {
	lines := slices.Sorted(maps.Keys(f.covered))
	name, absolute := sourcePath(f.name)
	file := maphash.String(seed, name)
	if !absolute {
		for _, line := range lines {
			file = maphash.Comparable(seed, region{file: file, line: line})
		}
	}
	for _, line := range lines {
		if err := r.add(region{file: file, line: line}, 1, f.covered[line]); err != nil {
			return err
		}
	}
	return nil
}
