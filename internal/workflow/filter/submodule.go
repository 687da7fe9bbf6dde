package filter

// A changed path that ends in a slash is a submodule. It stands for its files, whose names are not known.

import (
	"regexp"
	"strings"
)

// MatchSome is like Match. For a submodule, it reports whether some file in it may match.
func (l List) MatchSome(name string) bool { return l.matchFiles(name, true) }

// MatchAll is like Match. For a submodule, it reports whether all its files match.
func (l List) MatchAll(name string) bool { return l.matchFiles(name, false) }

// matchFiles returns ifMixed for a submodule whose files may have different results.
func (l List) matchFiles(name string, ifMixed bool) (matched bool) {
	submodule, ok := strings.CutSuffix(name, "/")
	if !ok {
		return l.Match(name)
	}

	for _, e := range l {
		coversAll := e.matcher.MatchString(submodule) || e.matcher.MatchString(name) && e.matcher.MatchString(name+"/")
		if coversAll || e.negated != ifMixed && e.mayMatchIn(name) {
			matched = !e.negated
		}
	}
	return matched
}

func (e entry) mayMatchIn(directory string) bool {
	parents, err := e.parents() // it fails for a slash that is optional or in a class
	return err != nil || parents.MatchString(directory)
}

// compileParents returns an expression for the directories, with their last slash, below which a pattern can match.
func compileParents(pattern string) (*regexp.Regexp, error) {
	fixed, _, descends := strings.Cut(pattern, "**")
	if descends {
		fixed += "**"
	}

	segments := strings.SplitAfter(fixed, "/")
	for i, segment := range segments {
		source, err := Regexp(segment)
		if err != nil {
			return nil, err
		}
		segments[i] = "(?:" + source
	}
	return regexp.Compile("(?s)^" + strings.Join(segments, "") + strings.Repeat(")?", len(segments)) + "$")
}
