package shellparse

import (
	"strings"
	"testing"

	"mvdan.cc/sh/v3/syntax"
)

func TestHereDocumentsMustBeClosed(t *testing.T) {
	for script, valid := range map[string]bool{
		"cat <<E\na\nE":                  true,
		"cat <<'E'\nE\n":                 true,
		"cat <<-E\n\ta\n\tE\n":           true,
		"a=$(cat <<E\na\nE\n)":           true,
		"cat <<<E":                       true,
		"cat <<E":                        false,
		"cat <<E\na\n  E\n":              false,
		"cat <<'E'\na\n":                 false,
		"cat <<-E\n  E\n":                false,
		"cat <<A <<B\na\nA\nb\n":         false,
		"if :; then cat <<E; fi\nexit 3": false,
	} {
		if _, err := Parse(syntax.NewParser(), strings.NewReader(script)); (err == nil) != valid {
			t.Errorf("%q: got error %v, want valid = %t", script, err, valid)
		}
	}
}
