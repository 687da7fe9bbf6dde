package github

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/workflow/filter"
)

// notInGlobs are the characters that have another meaning in narwhal's globs than in GitHub's filters.
const notInGlobs = `?+[]{}\`

// pattern is an entry of a filter such as "branches" or "paths-ignore".
type pattern struct {
	text    string
	exclude bool
	pos     *actionlint.Pos
}

func (p pattern) isGlob() bool { return !strings.ContainsAny(p.text, notInGlobs) }

// patternsOf returns the entries of a filter and of its -ignore counterpart.
func patternsOf(include, ignore *actionlint.WebhookEventFilter) (all []pattern) {
	for i, list := range []*actionlint.WebhookEventFilter{include, ignore} {
		if list == nil {
			continue
		}
		for _, s := range list.Values {
			text, negated := strings.CutPrefix(s.Value, "!")
			all = append(all, pattern{text, negated != (i == 1), s.Pos})
		}
	}
	return all
}

func (w *workflow) globs(patterns []pattern) (all []draft.Text) {
	for _, p := range patterns {
		if !p.isGlob() {
			w.Problem(w.at(p.pos), "the pattern "+draft.Quote(p.text)+" has no equivalent glob",
				`check the wider glob in "when"`)
			p.text = p.text[:strings.IndexAny(p.text, notInGlobs)] + "**"
		}
		all = append(all, draft.Lit(choose(p.exclude, "!", "")+p.text))
	}
	return all
}

// nameFilter converts a filter for the branch or tag in a variable. If globs cannot express it, the result is a test
// of a computed value.
func (w *workflow) nameFilter(variable string, patterns []pattern) ([]draft.Text, []test) {
	if !slices.ContainsFunc(patterns, func(p pattern) bool { return !p.isGlob() }) {
		return w.globs(patterns), nil
	}
	program := choose(patterns[0].exclude, "{ m = 1 } ", "")
	for _, p := range patterns {
		expr, err := filter.Regexp(p.text)
		if err != nil || !quotable.MatchString(p.text) {
			return w.globs(patterns), nil
		}
		program += "/^" + expr + "$/ { m = " + choose(p.exclude, "0", "1") + " } "
	}
	program += `END { print m ? "true" : "false" }`
	script := `printf '%s\n' "$` + variable + `" | awk ` + draft.ShellQuote(program)
	return nil, []test{{subject: w.computed.Add("matches", draft.Lit(script)), operand: "true"}}
}

// quotable matches the patterns whose regular expressions mean the same in all versions of awk.
var quotable = regexp.MustCompile(`^(\*\*?|(\[[0-9A-Za-z.-]+\]|[0-9A-Za-z_./@-])[?+]?)+$`)
