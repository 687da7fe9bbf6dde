package gitlab

import (
	"regexp"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// exists converts rules:exists. The job that computes values searches the checkout.
func (s *scope) exists(n *source.Node) condition.Set {
	if n.Is(source.Map) {
		f := s.Fields(n)
		n = f.Take("paths")
		f.Close()
	}
	var patterns []string
	for _, item := range n.Flat() {
		globs, err := condition.Globs(s.text(item))
		if err != nil || item.Mentions("$") {
			s.Problem(item.Pos, "cannot convert the pattern "+draft.Quote(item.Value),
				"test for the files in a command")
		}
		for _, glob := range globs {
			patterns = append(patterns, pathPattern(glob.String()))
		}
	}
	search := "find . -path ./.git -prune -o ! -type d -print | cut -c 3- | grep -Ex -e " +
		draft.ShellQuote(strings.Join(patterns, "|")) + " >/dev/null"
	found := s.values.AddWithCheckout("exists", "if "+draft.Lit(search)+"; then echo true; else echo false; fi")
	formula, _ := condition.Matches(found, []draft.Text{"true"}) // a single reference is not an error
	return condition.Where(func(condition.Event) condition.Formula { return formula })
}

// pathPattern returns an extended regular expression for a glob. A glob that ends in / matches a directory.
func pathPattern(glob string) string {
	pattern := strings.NewReplacer(`\*\*/`, "(.*/)?", `\*`, "[^/]*", `\?`, "[^/]").Replace(regexp.QuoteMeta(glob))
	if strings.HasSuffix(glob, "/") {
		return pattern + ".*"
	}
	return pattern
}
