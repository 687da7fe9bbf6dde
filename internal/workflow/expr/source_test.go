package expr

import (
	"slices"
	"strings"
	"testing"
)

func TestSplit(t *testing.T) {
	for template, want := range map[string][]string{
		"":                         {""},
		"a ${{ b }}${{ '}}' }} c":  {"a ", "b", "", "'}}'", " c"},
		"${{ a }} ${{ not closed ": {"", "a", " ${{ not closed "},
	} {
		if got := Split(template); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", template, got, want)
		}
	}
}

func TestRewrite(t *testing.T) {
	replace := func(ref Reference) (string, int) {
		if len(ref) > 1 && (ref[0] == "matrix" || ref[0] == "github") {
			return Literal(Str(strings.Join(ref, "'"))), 2
		}
		return "", 0
	}
	for source, want := range map[string]string{
		"Matrix.os == 'matrix.os'":       "'matrix''os' == 'matrix.os'",
		"env.matrix.os || matrix(1)":     "env.matrix.os || matrix(1)",
		"!matrix [ 'a' ].b":              "!('matrix''a''b').b",
		"env[matrix.a] && forge.*[0]":    "env['matrix''a'] && ('github''*')[0]",
		"matrix[matrix.a] && matrix.b.":  "matrix['matrix''a'] && ('matrix''b').",
		"matrix.a == \"not a string\" [": "matrix.a == \"not a string\" [",
	} {
		if got := Rewrite(source, replace); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}
