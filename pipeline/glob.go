package pipeline

import (
	"strings"
	"unicode/utf8"
)

// globPart is a literal character or a wildcard in a glob.
type globPart struct {
	kind globKind
	char rune
}

type globKind int

const (
	globChar globKind = iota
	globAny           // ?: one character other than a slash
	globStar          // *: any characters other than a slash
	globAll           // **: any characters
	globDirs          // **/: zero or more directories
)

func parseGlob(glob string) []globPart {
	var parts []globPart
	for i := 0; i < len(glob); {
		rest := glob[i:]
		switch {
		case rest[0] == '?':
			parts = append(parts, globPart{kind: globAny})
			i++
		case len(rest) >= 3 && rest[:3] == "**/" && (i == 0 || glob[i-1] == '/'):
			parts = append(parts, globPart{kind: globDirs})
			i += 3
		case len(rest) >= 2 && rest[:2] == "**":
			parts = append(parts, globPart{kind: globAll})
			i += 2
		case rest[0] == '*':
			parts = append(parts, globPart{kind: globStar})
			i++
		default:
			c, size := utf8.DecodeRuneInString(rest)
			parts = append(parts, globPart{globChar, c})
			i += size
		}
	}
	return parts
}

// matchGlob reports whether glob matches all of s, in O(len(glob)*len(s)) time. * and ? do not match a slash; **
// does.
func matchGlob(glob, s string) bool {
	// Most globs start with a literal that decides the result.
	for i := range len(glob) {
		if c := glob[i]; c == '*' || c == '?' || c >= utf8.RuneSelf {
			return scanGlob(glob, s, false)
		}
		if i == len(s) || glob[i] != s[i] {
			return false
		}
	}
	return len(glob) == len(s)
}

// scanGlob implements matchGlob. With asPrefix, it reports whether glob matches some text that starts with s.
func scanGlob(glob, s string, asPrefix bool) bool {
	text := []rune(s)
	reached := make([]bool, len(text)+1) // offsets at which a match of the parts so far can end
	next := make([]bool, len(text)+1)
	reached[0] = true
	for _, p := range parseGlob(glob) {
		reachable, before := false, false
		for j := range next {
			prior := rune(0)
			if j > 0 {
				prior = text[j-1]
				before = before || reached[j-1]
			}
			switch p.kind {
			case globChar:
				next[j] = j > 0 && reached[j-1] && prior == p.char
			case globAny:
				next[j] = j > 0 && reached[j-1] && prior != '/'
			case globStar:
				next[j] = reached[j] || j > 0 && next[j-1] && prior != '/'
			case globAll:
				next[j] = reached[j] || j > 0 && next[j-1]
			case globDirs:
				next[j] = reached[j] || before && prior == '/'
			}
			reachable = reachable || next[j]
		}
		if !reachable {
			return false
		}
		if asPrefix && next[len(text)] {
			return true
		}
		reached, next = next, reached
	}
	return reached[len(text)]
}

// matchGlobs is like matchText, for a name or a changed path. A path that ends in a slash is a submodule, whose files
// are not known. It matches if one of them may match.
func matchGlobs(globs []string, path string) bool {
	submodule, ok := strings.CutSuffix(path, "/")
	if !ok || len(globs) == 0 {
		return matchText(globs, path)
	}

	matched := isExclusion(globs[0])
	for _, g := range globs {
		glob, excluded := strings.CutPrefix(g, "!")
		coversAll := matchGlob(glob, submodule) || matchGlob(glob, path) && matchGlob(glob, path+"/")
		if coversAll || !excluded && scanGlob(glob, path, true) {
			matched = !excluded
		}
	}
	return matched
}

// matchText matches s against a list of globs. The last matching glob decides, and one that starts with ! excludes.
// If no glob matches, the result is true only if the list is empty or starts with an exclusion.
func matchText(globs []string, s string) bool {
	matched := len(globs) == 0 || globs[0][0] == '!'
	for _, g := range globs {
		negative := g[0] == '!'
		if negative {
			g = g[1:]
		}
		if negative == matched && matchGlob(g, s) {
			matched = !negative
		}
	}
	return matched
}

// MatchGlob reports whether a glob with the syntax of "when.branch" matches all of s.
func MatchGlob(glob, s string) bool { return matchGlob(glob, s) }
