package commands

import (
	"slices"
	"testing"
)

// Patterns are written for .NET's ECMAScript option. In regexp2 v2, the option of that name follows JavaScript instead.
func TestPatternsKeepTheirDotNetMeaning(t *testing.T) {
	for _, tc := range []struct {
		expr, line string
		want       []string // nil if the line does not match
	}{
		{`\Aa\z`, "a", []string{"a"}},
		{`\p{Lu}+`, "aÉB", []string{"ÉB"}},
		{`(?<file>\w+):(\d+)`, "a:1", []string{"a:1", "1", "a"}},
		{`(?'file'\w+)=\k<file>`, "a=a", []string{"a=a", "a"}},
		{`(?:(a)|b)+`, "ab", []string{"ab", "a"}},
		{`[a-z-[aeiou]]+`, "abce", []string{"bc"}},
		{`[\w-.]+`, "é a-b.c", []string{"a-b.c"}},
		{`(?i)[^\W\d]+`, "1Sk", []string{"Sk"}},
		{`\d`, "٣", nil},
		{`\s`, "\ufeff", []string{"\ufeff"}},
		{`(a)?b\1`, "b", []string{"b", ""}},
		{`\_\Q\<\x\8\101\400`, "_Q<x8A 0", []string{"_Q<x8A 0"}},
		{`a[]|[^]b`, "ab", []string{"ab"}},
		{`(?#[)\d`, "1", []string{"1"}},
		{"(?x) a # [\n \\d", "a1", []string{"a1"}},
	} {
		m := &matcher{Owner: "test", Patterns: []*pattern{{Regexp: tc.expr, Message: new(0)}}}
		if err := m.compile(); err != nil {
			t.Errorf("%q: %v", tc.expr, err)
			continue
		}

		var got []string
		if found, _ := m.Patterns[0].compiled.FindStringMatch(tc.line); found != nil {
			for _, group := range found.Groups() {
				got = append(got, group.String())
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%q in %q: got %q, want %q", tc.expr, tc.line, got, tc.want)
		}
		checkPrefilter(t, tc.expr, tc.line)
	}
}
