package sketch

import (
	"io/fs"
	"regexp"
	"strings"
)

// dir is the root directory of a repository.
type dir struct{ fs.FS }

// has reports whether a file or directory exists.
func (d dir) has(name string) bool {
	_, err := fs.Stat(d, name)
	return err == nil
}

// first returns the first of names that exists, or "".
func (d dir) first(names ...string) string {
	for _, name := range names {
		if d.has(name) {
			return name
		}
	}
	return ""
}

// hasMatch reports whether any of the globs matches a file.
func (d dir) hasMatch(globs ...string) bool {
	for _, glob := range globs {
		if found, err := fs.Glob(d, glob); err == nil && len(found) > 0 {
			return true
		}
	}
	return false
}

// read returns the first 256 KiB of a file, or "" if it cannot be read.
func (d dir) read(name string) string {
	const limit = 256 << 10
	data, err := fs.ReadFile(d, name)
	if err != nil {
		return ""
	}
	return string(data[:min(limit, len(data))])
}

// find returns the first submatch of a regular expression in a file, or fallback if there is no match.
func (d dir) find(name, expression, fallback string) string {
	m := regexp.MustCompile(expression).FindStringSubmatch(d.read(name))
	if m == nil {
		return fallback
	}
	return strings.TrimSpace(m[1])
}
