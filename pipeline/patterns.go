package pipeline

import (
	"path"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// This file reports patterns that are valid but cannot do what their author expects. There are two dialects: the globs
// of "when" (glob.go), and doublestar's for caches, artifacts and checksums.

var (
	// joinedPatterns matches several patterns in one string.
	joinedPatterns = lazyregexp.New(`, |[*/][,|;]|[,|;]\*|\*\S* \S*[*/]|/ \S`)
	// windowsSeparator matches a backslash that escapes nothing.
	windowsSeparator = lazyregexp.New(`\\[\w.]|\\\*\*`)
	braces           = lazyregexp.New(`\{.*\}`)
	regexpSyntax     = lazyregexp.New(`^\^|^\.\*.*\$$|\\\.`)
)

// maxLintWork bounds the comparisons between patterns, in characters times characters. Later pairs are not checked.
const maxLintWork = 5_000_000

// mayCompare charges the comparison of every pair of patterns to the file's budget.
func (r *reader) mayCompare(patterns []posString) bool {
	size := 0
	for _, p := range patterns {
		size += len(p.text) + 1
	}
	r.lintWork = min(r.lintWork+min(size, 1<<15)*min(size, 1<<15), maxLintWork+1)
	return r.lintWork <= maxLintWork
}

// pathGlobs rewrites the globs of when.path to match the names that git reports: "./src/**", "src/" and "src" all
// match the files in src.
func pathGlobs(globs []string) []string {
	var all []string
	for _, g := range globs {
		sign := ""
		if rest, ok := strings.CutPrefix(g, "!"); ok {
			sign, g = "!", rest
		}
		clean := path.Clean(g)
		switch {
		case clean == ".":
			all = append(all, sign+"**")
		case sign == "" && clean[0] == '!': // "./!x" is not an exclusion
			all = append(all, g)
		case strings.HasSuffix(g, "/"):
			all = append(all, sign+clean+"/**")
		case !strings.ContainsAny(path.Base(clean), "*?"):
			all = append(all, sign+clean, sign+clean+"/**")
		default:
			all = append(all, sign+clean)
		}
	}
	return all
}

// pathMistake describes a mistake that is the same in both dialects, or returns "".
func pathMistake(pattern string) string {
	switch {
	case strings.TrimSpace(pattern) != pattern:
		return "the space at its start or end is part of the pattern; remove it"
	case regexpSyntax.MatchString(pattern) && !strings.Contains(pattern, `\.\`):
		return `patterns are globs, not regular expressions; write for example "**/*.go"`
	case windowsSeparator.MatchString(pattern):
		return `separate directories with "/"`
	case joinedPatterns.MatchString(braces.ReplaceAllString(pattern, "x")):
		return "this is read as one pattern; write several as a list"
	}
	return ""
}

// refMistake describes why a glob matches no branch or tag name, or returns "".
func refMistake(glob string) string {
	switch {
	case strings.HasPrefix(glob, "refs/heads/"), strings.HasPrefix(glob, "refs/tags/"):
		return `names are matched without "refs/heads/" and "refs/tags/"; remove the prefix`
	case strings.ContainsAny(glob, `^\`), glob[0] == '/':
		return `patterns are globs, not regular expressions; write for example "release/*"`
	case strings.ContainsAny(glob, " ~:"):
		return `a branch or tag name has no space, "~" or ":"; write several names as a list`
	case strings.ContainsAny(glob, ",|"):
		return "this is read as one pattern; write several as a list"
	case strings.HasSuffix(glob, "/"):
		return `no name ends in "/"; append "**"`
	}
	return ""
}

// warnGlobs checks the globs of when.branch, when.tag or when.path. complete is false if some are not known yet.
func (r *reader) warnGlobs(keyPath string, globs []posString, complete bool) {
	isText := slices.Contains([]string{"when.comment", "when.label", "when.workflow"}, keyPath)
	if !r.scope.static || isText || strings.HasPrefix(keyPath, "when.env") {
		return
	}
	mistake := refMistake
	if isPathKey(keyPath) {
		mistake = pathMistake
	}
	for _, g := range globs {
		text := strings.TrimPrefix(g.text, "!")
		if problem := mistake(text); problem != "" {
			r.warnf(g.at, "%s: %s: %s", keyPath, quote(g.text), problem)
		}
	}
	if complete && len(globs) > 1 && r.mayCompare(globs) {
		r.warnOrder(keyPath, globs)
	}
}

// warnOrder reports globs that have no effect because of their position in the list.
func (r *reader) warnOrder(keyPath string, globs []posString) {
	forms := make([][]string, len(globs)) // each entry's normalized globs, without the "!"
	for i, g := range globs {
		forms[i] = []string{strings.TrimPrefix(g.text, "!")}
		if isPathKey(keyPath) {
			forms[i] = pathGlobs(forms[i])
		}
	}
	for i, g := range globs {
		reincludes := false
		for j, other := range globs {
			if isExclusion(g.text) == isExclusion(other.text) {
				continue
			}
			if j > i && slices.ContainsFunc(forms[j], func(wide string) bool { return covers(wide, forms[i][0]) }) {
				r.warnf(g.at, "%s: %s is overridden by the later %s; the last matching pattern decides, so swap them",
					keyPath, quote(g.text), quote(other.text))
				return
			}
			reincludes = reincludes || j < i && mayOverlap(forms[j][0], forms[i][0])
		}
		if isExclusion(globs[0].text) && !isExclusion(g.text) && !reincludes {
			r.warnf(g.at, "%s: %s has no effect, because a list that starts with an exclusion matches everything else; "+
				"put the exclusions last", keyPath, quote(g.text))
			return
		}
	}
}

// isPathKey reports whether the globs of a key match files of the repository.
func isPathKey(keyPath string) bool { return keyPath == "when.path" || keyPath == reusePathsKey }

func isExclusion(pattern string) bool { return strings.HasPrefix(pattern, "!") }

var (
	shortestMatch = strings.NewReplacer("**/", "", "**", "\x00", "*", "\x00", "?", "\x00")
	longMatch     = strings.NewReplacer("**", "\x00/\x00/\x00/\x00", "*", "\x00\x00\x00", "?", "\x00")
)

// covers reports whether the glob wide matches everything that narrow does, judged by a short and a long example.
func covers(wide, narrow string) bool {
	return matchGlob(wide, shortestMatch.Replace(narrow)) && matchGlob(wide, longMatch.Replace(narrow))
}

// mayOverlap returns false only if no file is at or below a match of both patterns.
func mayOverlap(a, b string) bool {
	a, b = path.Clean(a), path.Clean(b)
	if a == "." || b == "." {
		return true
	}
	left, right := strings.Split(a, "/"), strings.Split(b, "/")
	for i := range min(len(left), len(right)) {
		x, y := left[i], right[i]
		wildX, wildY := strings.ContainsAny(x, "*?"), strings.ContainsAny(y, "*?")
		switch {
		case strings.Contains(x, "**"), strings.Contains(y, "**"), strings.ContainsAny(x+y, `[{\`):
			return true
		case !wildY && !matchGlob(x, y), wildY && !wildX && !matchGlob(y, x):
			return false
		}
	}
	return true
}

// fileMistake describes a mistake in a doublestar pattern, or returns "".
func fileMistake(pattern string) string {
	if problem := pathMistake(pattern); problem != "" {
		return problem
	}
	if !doublestar.ValidatePattern(pattern) {
		return `a bracket or brace is not closed; write \[ or \{ for the character itself`
	}
	for part := range strings.SplitSeq(pattern, "/") {
		if part != "**" && strings.Contains(part, "**") && !strings.ContainsAny(part, "{}") {
			return `"**" matches across directories only between slashes; write for example "**/*.xml"`
		}
	}
	return ""
}

// warnPaths checks the paths of a cache, of artifacts or of reports. complete is false if some are not known yet.
func (r *reader) warnPaths(keyPath string, paths []posString, complete bool) {
	if !r.scope.static {
		return
	}
	compare := complete && slices.ContainsFunc(textsOf(paths), isExclusion) && r.mayCompare(paths)
	for i, p := range paths {
		text, exclusion := strings.CutPrefix(p.text, "!")
		switch problem := fileMistake(text); {
		case problem != "":
			r.warnf(p.at, "%s: %s: %s", keyPath, quote(p.text), problem)
		case exclusion && keyPath == "artifacts.exclude":
			r.warnf(p.at, `%s: %s: "!" is part of the file name here; remove it, or list the file last in "paths" `+
				`after a "!" pattern to keep it`, keyPath, quote(p.text))
		case exclusion && compare && !excludesAny(text, paths[:i]):
			r.warnf(p.at, "%s: %s matches nothing in the paths before it; %s", keyPath, quote(p.text), exclusionHint)
		}
	}
}

const exclusionHint = `an exclusion must match the whole path, as in "dist/*.map" or "**/*.map"`

// warnExcludes reports the entries of artifacts.exclude that match nothing in artifacts.paths.
func (r *reader) warnExcludes(excludes, paths []posString) {
	if !r.scope.static || len(excludes) == 0 || !r.mayCompare(slices.Concat(excludes, paths)) {
		return
	}
	for _, e := range excludes {
		if !isExclusion(e.text) && fileMistake(e.text) == "" && !excludesAny(e.text, paths) {
			r.warnf(e.at, `artifacts.exclude: %s matches nothing in "paths"; %s`, quote(e.text), exclusionHint)
		}
	}
}

func excludesAny(exclusion string, paths []posString) bool {
	return slices.ContainsFunc(paths, func(p posString) bool { return !isExclusion(p.text) && mayOverlap(exclusion, p.text) })
}

var checksumRef = lazyregexp.New(`(?:^|[^$])\$\{checksum:([^}]+)\}`)

// warnChecksums reports checksums of patterns that match no file. Such a key never changes, so the cache goes stale.
func (r *reader) warnChecksums(keyPath string, n *yaml.Node) {
	if !r.scope.static {
		return
	}
	values := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		values = n.Content
	}
	const limit = 10
	for _, value := range values {
		for _, match := range checksumRef.FindAllStringSubmatch(resolve(value).Value, limit) {
			if problem := checksumMistake(match[1]); problem != "" {
				r.warnf(resolve(value), "%s: ${checksum:%s}: %s", keyPath, short(match[1]), problem)
			}
		}
	}
}

func checksumMistake(pattern string) string {
	switch {
	case isExclusion(pattern):
		return "a checksum has no exclusions; name the files to include"
	case strings.Contains(pattern, ","):
		return "this is read as one pattern; write one ${checksum:…} for each"
	case strings.HasSuffix(pattern, "/") || pattern == ".":
		return `a directory has no checksum; write "directory/**"`
	}
	return fileMistake(pattern)
}

// allKnown reports whether items has every entry of n, which is a string or a list.
func allKnown(n *yaml.Node, items []posString) bool { return len(items) == max(len(n.Content), 1) }
