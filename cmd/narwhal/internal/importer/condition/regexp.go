package condition

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// Search is true if a regular expression in RE2 syntax matches a part of value.
func (c Comparer) Search(value draft.Text, expression string) (Formula, error) {
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, fmt.Errorf("invalid regular expression: %w", err)
	}
	if text, ok := value.Literal(); ok {
		matched, err := regexp.MatchString(expression, text)
		return Const(matched), err
	}
	_, isRef := value.Name()
	if globs, ok := searchGlobs(tree); ok && isRef {
		return Matches(value, globs)
	}
	extended, ok := posix(tree)
	if !ok {
		return nil, fmt.Errorf("grep cannot express the regular expression %s", draft.Quote(expression))
	}
	word, ok := c.Values.Word(value)
	return c.test(`printf '%s\n' `+word+" | grep -Eq -e "+draft.Lit(draft.ShellQuote(extended)), ok)
}

// These characters stand for the anchors while a glob is built. They are in notInGlob, so no literal has them.
const (
	beginMark = "["
	endMark   = "]"
)

// searchGlobs returns globs that match the same values as a search with re, or false if there are none.
func searchGlobs(re *syntax.Regexp) ([]draft.Text, bool) {
	var globs []draft.Text
	for _, s := range alternatives(re) {
		s = strings.TrimSuffix(strings.TrimPrefix("**"+s+"**", "**"+beginMark), endMark+"**")
		for strings.Contains(s, "****") {
			s = strings.ReplaceAll(s, "****", "**")
		}
		// At the start of a segment, **/ also matches nothing.
		if s == "" || strings.ContainsAny(s, beginMark+endMark) || strings.Contains("/"+s, "/**/") {
			return nil, false
		}
		globs = append(globs, draft.Lit(s))
	}
	return globs, globs != nil
}

// alternatives returns the globs that make up re, or nil if it has other parts or too many alternatives.
func alternatives(re *syntax.Regexp) []string {
	const limit = 12
	var all []string
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase == 0 && !strings.ContainsAny(string(re.Rune), notInGlob) {
			all = []string{string(re.Rune)}
		}
	case syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpEndText:
		all = []string{map[syntax.Op]string{syntax.OpBeginText: beginMark, syntax.OpEndText: endMark}[re.Op]}
	case syntax.OpStar:
		if re.Sub[0].Op == syntax.OpAnyCharNotNL {
			all = []string{"**"}
		}
	case syntax.OpCapture, syntax.OpAlternate, syntax.OpConcat:
		for i, sub := range re.Sub {
			next := alternatives(sub)
			if i > 0 && re.Op == syntax.OpConcat {
				all, next = nil, concatenations(all, next)
			}
			if all = append(all, next...); next == nil || len(all) > limit {
				return nil
			}
		}
	}
	return all
}

func concatenations(firsts, seconds []string) []string {
	var all []string
	for _, first := range firsts {
		for _, second := range seconds {
			all = append(all, first+second)
		}
	}
	return all
}

// posix returns re as an extended regular expression for grep, or false if it has no such form.
func posix(re *syntax.Regexp) (string, bool) {
	var subs []string
	for _, sub := range re.Sub {
		s, ok := posix(sub)
		if !ok {
			return "", false
		}
		single := sub.Op == syntax.OpCharClass || sub.Op == syntax.OpAnyCharNotNL || sub.Op == syntax.OpCapture
		if re.Op != syntax.OpCapture && re.Op != syntax.OpAlternate && !single &&
			(re.Op != syntax.OpConcat || sub.Op == syntax.OpAlternate) {
			s = "(" + s + ")"
		}
		subs = append(subs, s)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return posixLiteral(re), !slices.ContainsFunc(re.Rune, unicode.IsControl)
	case syntax.OpCharClass:
		return posixClass(re.Rune)
	case syntax.OpAlternate:
		return strings.Join(subs, "|"), true
	case syntax.OpCapture:
		return "(" + subs[0] + ")", true
	case syntax.OpRepeat:
		return subs[0] + strings.Replace(fmt.Sprintf("{%d,%d}", re.Min, re.Max), "-1", "", 1), true
	}
	suffix, ok := map[syntax.Op]string{
		syntax.OpConcat: "", syntax.OpEmptyMatch: "", syntax.OpStar: "*", syntax.OpPlus: "+", syntax.OpQuest: "?",
		syntax.OpAnyChar: ".", syntax.OpAnyCharNotNL: ".", syntax.OpBeginText: "^", syntax.OpEndText: "$",
		syntax.OpBeginLine: "^", syntax.OpEndLine: "$",
	}[re.Op]
	return strings.Join(subs, "") + suffix, ok
}

func posixLiteral(re *syntax.Regexp) string {
	var b strings.Builder
	for _, c := range re.Rune {
		switch lower, upper := unicode.ToLower(c), unicode.ToUpper(c); {
		case re.Flags&syntax.FoldCase != 0 && lower != upper:
			fmt.Fprintf(&b, "(%c|%c)", lower, upper)
		case strings.ContainsRune(`\.+*?()|[{^$`, c):
			b.WriteString(`\` + string(c))
		default:
			b.WriteRune(c)
		}
	}
	return b.String()
}

// posixClass returns a bracket expression for ranges of characters. Only ASCII characters can be listed.
func posixClass(ranges []rune) (string, bool) {
	has := func(c rune) bool {
		for pair := range slices.Chunk(ranges, 2) {
			if pair[0] <= c && c <= pair[1] {
				return true
			}
		}
		return false
	}
	negated := has(unicode.MaxRune)
	var members string
	for _, c := range "]\t !\"#$%&'()*+,./0123456789:;<=>?@ABCDEFGHIJKLMNOPQRSTUVWXYZ" +
		"\\_`abcdefghijklmnopqrstuvwxyz{|}~[^-" {
		if has(c) != negated { // in this order, no character has a special meaning
			members += string(c)
		}
	}
	members = strings.NewReplacer("0123456789", "0-9", "ABCDEFGHIJKLMNOPQRSTUVWXYZ", "A-Z",
		"abcdefghijklmnopqrstuvwxyz", "a-z").Replace(members)
	ok := members != "" && members[0] != '^' && !slices.ContainsFunc(ranges, func(c rune) bool {
		return c > unicode.MaxASCII && c != unicode.MaxRune && c != 'ſ' && c != '\u212a' // (?i) adds these to s and k
	})
	if negated {
		members = "^" + members
	}
	return "[" + members + "]", ok
}
