package gitlab

// In GitLab's conditions, an undefined variable is null, which is not equal to "". narwhal has only the empty string.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// emptyComparison matches a comparison of a variable with "" or null, in either order.
var emptyComparison = lazyregexp.New(`\$(\w+)\s*[=!]=\s*(?:""|''|null\b)|(?:""|''|\bnull)\s*[=!]=\s*\$(\w+)`)

// nullComparison matches a comparison that does not depend on the value of a defined variable.
var nullComparison = lazyregexp.New(`\$\w+\s*[=!]=\s*null\b`)

// neverEmpty matches the predefined variables that are undefined in the builds to which they do not apply.
var neverEmpty = lazyregexp.New(
	`^CI_(COMMIT_(TAG|BRANCH)|OPEN_MERGE_REQUESTS|MERGE_REQUEST_(I?ID|(SOURCE|TARGET)_BRANCH_NAME))$`)

// decideNulls replaces the comparisons of an expression whose two sides are never equal in GitLab.
func (s *scope) decideNulls(at draft.Pos, expression string) string {
	return emptyComparison.ReplaceAllStringFunc(expression, func(comparison string) string {
		m := emptyComparison.FindStringSubmatch(comparison)
		name := m[1] + m[2]
		withNull := strings.Contains(strings.Replace(comparison, "$"+name, "", 1), "null")
		isDefined := s.definition(name) != nil || slices.Contains(s.axes, name)
		switch {
		case withNull && isDefined, !withNull && !isDefined && neverEmpty.MatchString(name):
			result := strings.Contains(comparison, "!=")
			s.Note(at, draft.Quote(comparison)+` has the same result in every build, as in GitLab, where null is not ""`)
			return map[bool]string{true: `"true"`, false: `""`}[result]
		case !withNull && !isDefined && !isPredefined(name):
			s.Note(at, name+` is equal to "" if it is not set; in GitLab it was not`)
		}
		return comparison
	})
}
