package condition

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/computed"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/pipeline"
)

// notInGlob lists the characters that narwhal's globs cannot match literally.
const notInGlob = "*?[]{}!\\\n\t"

const maxGlobs = 100

// Changed is true if a changed file matches globs, which may have exclusions.
func Changed(globs []draft.Text) Formula {
	if len(globs) == 0 {
		return nil
	}
	return Formula{{{subject: changedPaths, globs: globs}}}
}

// Is returns a formula that is true if a variable has a value. The value must have no wildcards.
func Is(variable, value string) Formula {
	return Formula{{{subject: variable, globs: []draft.Text{draft.Lit(value)}}}}
}

// Matches is true if value matches one of globs. It returns an error unless value is a literal or one reference.
func Matches(value draft.Text, globs []draft.Text) (Formula, error) {
	a := atom{globs: globs}
	name, isRef := value.Name()
	_, isLiteral := value.Literal()
	switch {
	case len(globs) == 0 || slices.Contains(globs, "**"):
		return Const(len(globs) > 0), nil
	case isLiteral && a.isLiteral():
		return Const(!a.rejects(value)), nil
	case value == "":
		return nil, nil
	case !isRef:
		return nil, fmt.Errorf("narwhal cannot match %s with a pattern", draft.Quote(value.String()))
	}
	a.subject = name
	return Formula{{a}}, nil
}

// RefMatches is true if the git ref of a build matches one of globs.
func RefMatches(e Event, globs []draft.Text) (Formula, error) {
	if e == PullRequest {
		return Const(slices.ContainsFunc(globs, func(g draft.Text) bool {
			return pipeline.MatchGlob(g.String(), "refs/pull/1/head") ||
				pipeline.MatchGlob(g.String(), "refs/merge-requests/1/head")
		})), nil
	}
	prefix, name := "refs/heads/", draft.Ref("NARWHAL_BRANCH")
	if e == Tag {
		prefix, name = "refs/tags/", draft.Ref("NARWHAL_TAG")
	}
	var rests []draft.Text
	for _, g := range globs {
		if rest, ok := strings.CutPrefix(string(g), prefix); ok {
			rests = append(rests, draft.Text(rest))
		} else if i := strings.IndexAny(g.String(), "*?$"); i >= 0 && strings.HasPrefix(prefix, g.String()[:i]) {
			return Matches(draft.Ref("NARWHAL_REF"), globs)
		}
	}
	return Matches(name, rests)
}

// Globs translates a pattern that may have {a,b} and [a-c] to narwhal's globs.
func Globs(pattern draft.Text) ([]draft.Text, error) {
	unsupported := fmt.Errorf("narwhal's globs cannot express %s", draft.Quote(pattern.String()))
	var done []draft.Text
	for todo := []string{string(pattern)}; len(todo) > 0; todo = todo[1:] {
		s := todo[0]
		end := strings.IndexAny(s, "}]")
		if end < 0 {
			if s == "" || s[0] == '!' || strings.ContainsAny(s, `{[\`) {
				return nil, unsupported
			}
			done = append(done, draft.Text(narrowDoubleStars(s)))
			continue
		}
		start := strings.LastIndexByte(s[:end], s[end]-2) // { and [ precede their partners by 2
		if start < 0 {
			return nil, unsupported
		}
		choices := strings.Split(s[start+1:end], ",")
		if s[end] == ']' {
			choices = classMembers(s[start+1 : end])
		}
		if len(choices) == 0 || len(done)+len(todo)+len(choices) > maxGlobs {
			return nil, unsupported
		}
		for _, choice := range choices {
			todo = append(todo, s[:start]+choice+s[end+1:])
		}
	}
	return done, nil
}

// narrowDoubleStars replaces ** with * where it is not a whole segment, because only narwhal lets it match a slash
// there.
func narrowDoubleStars(glob string) string {
	segments := strings.Split(glob, "/")
	for i, segment := range segments {
		if segment != "**" {
			segments[i] = strings.ReplaceAll(segment, "**", "*")
		}
	}
	return strings.Join(segments, "/")
}

// classMembers returns the characters of a class such as a-c, or nil if it is negated or not plain ASCII.
func classMembers(class string) []string {
	special := func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(notInGlob+"^", c) }
	if strings.ContainsFunc(class, special) {
		return nil
	}
	var members []string
	for i := 0; i < len(class); i++ {
		first, last := class[i], class[i]
		if i+2 < len(class) && class[i+1] == '-' {
			last, i = class[i+2], i+2
		}
		for c := first; c <= last; c++ {
			members = append(members, string(rune(c)))
		}
	}
	return members
}

// Comparer compares values. It computes a result in a job if "when" cannot.
type Comparer struct {
	Values  *computed.Values
	Escapes bool // in a string of an expression, \\ is one backslash
}

// NotEmpty is true if value is not the empty string. value must be resolved for an event.
func (c Comparer) NotEmpty(value draft.Text) Formula {
	var f Formula
	literals := value.Map(draft.Lit, func(ref string) draft.Text {
		if strings.HasPrefix(ref, "NARWHAL_") {
			return "set"
		}
		f = f.Or(Formula{{{subject: ref, globs: anyText()}}})
		return ""
	})
	return f.Or(Const(literals != ""))
}

// anyText returns globs that match every text except the empty one.
func anyText() []draft.Text { return []draft.Text{"?**", "/**"} }

// Equal is true if two values are the same. They must be resolved for an event.
func (c Comparer) Equal(a, b draft.Text) (Formula, error) {
	if _, isLiteral := a.Literal(); isLiteral || a == draft.Ref("NARWHAL_DEFAULT_BRANCH") {
		a, b = b, a
	}
	_, isRef := a.Name()
	text, isLiteral := b.Literal()
	switch {
	case a == b:
		return Const(true), nil
	case a == "" || b == "":
		return c.NotEmpty(a + b).Not(), nil
	case len(a.Refs())+len(b.Refs()) == 0:
		return nil, nil
	case isRef && (b == draft.Ref("NARWHAL_DEFAULT_BRANCH") || isLiteral && !strings.ContainsAny(text, notInGlob)):
		return Matches(a, []draft.Text{b})
	}
	left, leftOK := c.Values.Word(a)
	right, rightOK := c.Values.Word(b)
	return c.test("[ "+left+" = "+right+" ]", leftOK && rightOK)
}

// test is true if a shell command succeeds. available says whether the command's operands are known outside the job.
func (c Comparer) test(command draft.Text, available bool) (Formula, error) {
	if !available {
		return nil, errors.New("narwhal cannot make this comparison with a secret or a value of the matrix")
	}
	return Matches(c.Values.Add("match", "if "+command+"; then echo true; else echo false; fi"), []draft.Text{"true"})
}
