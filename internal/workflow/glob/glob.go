// Package glob finds files with the rules of GitHub's @actions/glob, for hashFiles() and upload-artifact.
//
// Invariant: the search has the same order as that library's, because the result of hashFiles() depends on it.
//
// Start reading at Parse.
package glob

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// List is a list of patterns. A later one overrides an earlier one.
type List struct{ patterns []pattern }

// Parse parses one pattern for each line of text.
func Parse(text, workspace, home string) (l List, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}

		p, err := parsePattern(line, workspace, home)
		if err != nil {
			return l, err
		}
		l.patterns = append(l.patterns, p)
	}
	return l, nil
}

// test is like pattern.test, for the whole list.
func (l List) test(path string) (matches, below bool) {
	for _, g := range l.patterns {
		if m, b := g.test(path); g.negated {
			matches = matches && !m
		} else {
			matches, below = matches || m, below || b
		}
	}
	return matches, below
}

// pattern matches a path, and everything below it.
type pattern struct {
	root     string   // the leading segments that have no wildcard
	segments []string // the others
	negated  bool
	dirOnly  bool
}

func parsePattern(line, workspace, home string) (pattern, error) {
	g, text := pattern{root: workspace}, line
	for strings.HasPrefix(text, "!") {
		g.negated, text = !g.negated, strings.TrimSpace(text[1:])
	}
	g.dirOnly = strings.HasSuffix(text, "/")
	segments := strings.FieldsFunc(text, func(c rune) bool { return c == '/' })
	switch {
	case text == "":
		return g, fmt.Errorf("the pattern %q is empty", line)
	case text[0] == '/':
		g.root = "/"
	case segments[0] == ".":
		segments = segments[1:]
	case segments[0] == "~":
		g.root, segments = filepath.Join("/", home), segments[1:]
	}
	for _, segment := range segments {
		if segment == "." || segment == ".." {
			return g, fmt.Errorf(`the pattern %q has "." or ".."; write the path from the workspace`, line)
		}
		escaped := strings.NewReplacer("{", `\{`, "}", `\}`).Replace(segment) // braces have no meaning
		switch literal := !strings.ContainsAny(segment, `*?[\`) || !doublestar.ValidatePattern(escaped); {
		case literal && g.segments == nil:
			g.root = filepath.Join(g.root, segment)
		case literal:
			g.segments = append(g.segments, strings.ReplaceAll(escaped, "[", `\[`))
		default:
			g.segments = append(g.segments, escaped)
		}
	}
	return g, nil
}

// Within reports whether path is dir or is below it, and returns the rest of the path.
func Within(dir, path string) (rest string, ok bool) {
	if path == dir {
		return "", true
	}
	return strings.CutPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

// test reports whether the pattern matches a file, and whether it can match something below a directory of that path.
func (g pattern) test(path string) (matches, below bool) {
	rest, ok := Within(g.root, path)
	if !ok {
		_, below = Within(path, g.root)
		return false, below
	}
	// reached[i] is set if the first i segments can match the names so far.
	end := len(g.segments)
	reached, next := make([]bool, end+1), make([]bool, end+1)
	reached[0] = true
	for {
		for i, segment := range g.segments {
			reached[i+1] = reached[i+1] || reached[i] && segment == "**"
		}
		if rest == "" || reached[end] {
			return reached[end] && (rest != "" || !g.dirOnly), slices.Contains(reached, true)
		}
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		clear(next)
		for i, segment := range g.segments {
			if reached[i] && segment == "**" {
				next[i] = true
			} else if reached[i] && doublestar.MatchUnvalidated(segment, name) {
				next[i+1] = true
			}
		}
		reached, next = next, reached
	}
}

// Roots returns the paths to search, in the order of the patterns. None is below another.
func (l List) Roots() (roots []string) {
	for _, g := range l.patterns {
		covered := slices.ContainsFunc(l.patterns, func(other pattern) bool {
			rest, _ := Within(other.root, g.root)
			return !other.negated && rest != "" && rest != g.root
		})
		if !g.negated && !covered && !slices.Contains(roots, g.root) {
			roots = append(roots, g.root)
		}
	}
	return roots
}
