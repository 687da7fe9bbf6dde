package filter

import (
	"strings"
	"testing"
)

func TestMatch(t *testing.T) {
	for _, tt := range []struct{ patterns, matches, others string }{
		{"main", "main", "main2 xmain"},
		{"feature/*", "feature/a feature/", "feature/a/b feature"},
		{"feature/**", "feature/a feature/a/b", "feature"},
		{"*", "main é", "a/b"},
		{"v2*", "v2 v2.0", "v3"},
		{"v[12].[0-9]+.[0-9]+", "v1.10.1 v2.0.0", "v3.0.0 v1..1 v1x1x1"},
		{"*.jsx?", "a.js a.jsx", "a.jsxx b/a.js"},
		{"**.js", "a.js b/c/a.js", "a.json"},
		{"docs/**/*.md", "docs/a.md docs/b/c/a.md", "a.md docs.md"},
		{"**/docs/**", "docs/a b/docs/c/d", "mydocs/a"},
		{`c\+\+/(a)|{b}$`, "c++/(a)|{b}$", "cc/a"},
		{`\!x \*`, "!x *", "x"},
		{"*.md !README.md", "a.md", "README.md"},
		{"*.md !README.md README*", "README.md README.txt", "a.txt"},
		{"!a", "", "a b"},
	} {
		list, err := Compile(strings.Fields(tt.patterns))
		if err != nil {
			t.Fatal(err)
		}
		for want, names := range map[bool]string{true: tt.matches, false: tt.others} {
			for name := range strings.FieldsSeq(names) {
				if list.Match(name) != want {
					t.Errorf("%s matches %s = %t", tt.patterns, name, !want)
				}
			}
		}
	}
}

func TestWildcardsMatchALineBreak(t *testing.T) {
	if list, err := Compile([]string{"src/**"}); err != nil || !list.Match("src/a\nb") || list.Match("a\nsrc/b") {
		t.Errorf("wrong match; error: %v", err)
	}
}

func TestInvalidPatterns(t *testing.T) {
	for _, pattern := range []string{"+a", "*?", "a++", "[a", "[]", "[z-a]", `a\`, "\xff"} {
		if _, err := Compile([]string{pattern}); err == nil {
			t.Errorf("%q is accepted", pattern)
		}
	}
}
