package preview

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Use is a place in a file's text that names a secret or a variable.
type Use struct {
	Context string `json:"context"` // "secrets" or "vars"
	Name    string `json:"name"`
	// Optional is true if the value has a default there, or is only tested.
	Optional bool `json:"optional,omitempty"`
	// DefaultFor has the names of the same context that precede it in a chain such as "a || b || c".
	DefaultFor []string `json:"default_for,omitempty"`
}

var (
	contextUse = lazyregexp.New(`\b(secrets|vars)\.(\w+)\s*(\|\||&&|[=!]=)?\s*`)
	// beforeTest matches the start of a line up to an operand whose truth is all that counts.
	beforeTest = lazyregexp.New(`!\s*$|^[\s-]*if:(.*(&&|\|\|))?[\s"'${]*$`)
)

// These limits keep the work linear in the size of a file.
const (
	maxLookBehind = 500
	maxChain      = 10
)

func usesIn(text string) (all []Use) {
	chainEnd := -1 // the position after the "||" of the last use
	for _, m := range contextUse.FindAllStringSubmatchIndex(text, -1) {
		before := text[max(m[0]-maxLookBehind, 0):m[0]]
		before = before[strings.LastIndexByte(before, '\n')+1:]
		hasOperator := m[6] >= 0
		use := Use{Context: text[m[2]:m[3]], Name: text[m[4]:m[5]], Optional: hasOperator || beforeTest.MatchString(before)}

		if last := len(all) - 1; m[0] == chainEnd && all[last].Context == use.Context && len(all[last].DefaultFor) < maxChain {
			use.DefaultFor = append(slices.Clone(all[last].DefaultFor), all[last].Name)
		}
		if hasOperator && text[m[6]:m[7]] == "||" {
			chainEnd = m[1]
		}
		all = append(all, use)
	}
	return all
}
