package expr

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func parsed(t testing.TB, text string) Value {
	t.Helper()
	v, err := ParseJSON([]byte(text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

func encoded(v Value) string {
	data, _ := v.MarshalJSON()
	return string(data)
}

func testScope(t testing.TB) Scope {
	return Scope{Status: Status{Success: true}, Contexts: parsed(t, `{
		"github": {"ref": "refs/heads/main", "title": "${{ secrets.key }}", "labels": [{"name": "a"}, {"name": "B"}, {}]},
		"matrix": {"n": 1.50, "list": [1, 2], "map": {"k": "v"}},
		"env": {"proxy": "lower", "PROXY": "upper"},
		"secrets": {"key": "hidden"}}`)}
}

// values maps an expression to its result in JSON.
var values = map[string]string{
	"GitHub.REF":                          `"refs/heads/main"`,
	"forgejo['ref']":                      `"refs/heads/main"`,
	"env.PROXY":                           `"upper"`,
	"github.nothing.deeper[0]":            "null",
	"matrix.list[1.9]":                    "2",
	"matrix.list[-1]":                     "null",
	"github.labels.*.name":                `["a","B"]`,
	"contains(github.labels.*.name, 'b')": "true",
	"'1.5' == matrix.n":                   "true",
	"null == '' && 'a' != 0":              "true",
	"'false' == false":                    "false",
	"'a' < 'B'":                           "true",
	"matrix.map == matrix.map":            "true",
	"fromJSON('[]') == fromJSON('[]')":    "false",
	"0 || '' || 'it''s'":                  `"it's"`,
	"1 || 0 && fromJSON('')":              "1",
	"!0 == true":                          "true",
	"format('{{{0}}} {1}', 0x10, null)":   `"{16} "`,
	"join(matrix.list, '+')":              `"1+2"`,
	"toJSON(matrix.map)":                  `"{\n  \"k\": \"v\"\n}"`,
	"case(false, fromJSON(''), 2)":        "2",
	"startsWith('ÉA', 'é')":               "true",
}

func TestValues(t *testing.T) {
	for source, want := range values {
		got, err := testScope(t).Expand(Str("${{ " + source + " }}"))
		if encoded(got) != want || err != nil {
			t.Errorf("%s = %s, %v; want %s", source, encoded(got), err, want)
		}
	}
}

func TestExpand(t *testing.T) {
	for template, want := range map[string]string{
		`"a ${{ matrix.n }} ${{ null }}${{ matrix.list }} }}"`: `"a 1.5 Array }}"`,
		`"${{ '}}' }}"`:                                         `"}}"`,
		`"${{ github.title }}"`:                                 `"${{ secrets.key }}"`, // a result is not evaluated again
		`["${{ matrix.list }}", ["${{ matrix.n }}"]]`:           `[1,2,[1.5]]`,
		`{"${{ insert }}": "${{ matrix.map }}", "${{ 1 }}": 2}`: `{"k":"v","1":2}`,
	} {
		if got, err := testScope(t).Expand(parsed(t, template)); encoded(got) != want || err != nil {
			t.Errorf("%s = %s, %v; want %s", template, encoded(got), err, want)
		}
	}
	if got, err := testScope(t).Expand(Map(Field{"${{ insert }}", Num(1)})); err == nil {
		t.Errorf("inserting a number gives %s", encoded(got))
	}
}

func TestCondition(t *testing.T) {
	statuses := []Status{{Success: true}, {Failure: true}, {Cancelled: true}}
	for text, want := range map[string]string{ // the result for each status
		"":                              "+--",
		"true":                          "+--",
		"${{ false }}":                  "---",
		"${{ false }} && ${{ false }}":  "+--",
		"'failure()'":                   "+--",
		"always()":                      "+++",
		"${{ !Cancelled() }}":           "++-",
		"failure() || matrix.n == 1.5":  "+++",
		"failure() && matrix.n == 1.5 ": "-+-",
	} {
		for i, status := range statuses {
			s := testScope(t)
			s.Status = status
			if got, err := s.Condition(text); got != (want[i] == '+') || err != nil {
				t.Errorf("%q with %+v = %v, %v", text, status, got, err)
			}
		}
	}
}

func TestParseErrors(t *testing.T) {
	names := &Names{Contexts: []string{"github"}}
	for text, offset := range map[string]int{
		"a ${{ github": 2, "${{ }}": 0, `${{ "a" }}`: 4, "${{ 1 }}${{ env.A }}": 12, "${{ 1 = 1 }}": 6, "${{ 1 + 1 }}": 6,
		"${{ nope() }}": 4, "${{ always() }}": 4, "${{ hashFiles('a') }}": 4, "${{ contains(1) }}": 4, "${{ github. }}": 12,
	} {
		_, err := ParseTemplate(text, names)
		if failure, ok := errors.AsType[*Error](err); !ok || failure.Offset != offset {
			t.Errorf("%s: got %#v, want an error at offset %d", text, err, offset)
		}
	}
}

func TestReferences(t *testing.T) {
	refs := ReferencesIn(parsed(t, `{"${{ Vars.A }}": ["${{ secrets['B'] || secrets[matrix.c] }}", "${{ needs.*.result }} env.D"]}`))
	if got, want := fmt.Sprint(refs), "[[vars A] [secrets B] [secrets] [matrix c] [needs]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for path, want := range map[string]bool{"vars": true, "vars a": true, "vars b": false, "secrets any": true, "env": false} {
		if got := refs.Reads(strings.Fields(path)...); got != want {
			t.Errorf("Reads(%s) = %v", path, got)
		}
	}
}

func TestLimits(t *testing.T) {
	nested := func(open, inner, end string, n int) string {
		return "${{ " + strings.Repeat(open, n) + inner + strings.Repeat(end, n) + " }}"
	}
	s := Scope{Contexts: Map(Field{"big", Str(strings.Repeat("x", 1<<20))})}
	for _, tt := range [][2]string{
		{nested("1 || ", "1", "", 1000), ""},
		{nested("(", "1", ")", 40), ""},
		{nested("(", "1", ")", 5000), "nesting"},
		{nested("!", "1", "", 5000), "nesting"},
		{nested("", "big", ".a", 5000), "nesting"},
		{nested(" ", "1", "", maxLength), "characters"},
		{nested("format('{0}{0}{0}{0}', ", "'x'", ")", 40), "KiB"},
		{nested("toJSON(", `'"'`, ")", 40), "KiB"},
		{strings.Repeat("${{ big }}", 11), "MiB"},
		{"${{ fromJSON('" + strings.Repeat("[", 5000) + "') }}", "nesting"},
		{"${{ fromJSON('[]') }}", "text is required"},
	} {
		if _, err := s.Text(tt[0]); (err == nil) != (tt[1] == "") || !strings.Contains(fmt.Sprint(err), tt[1]) {
			t.Errorf("%.40s: got %v, want %q", tt[0], err, tt[1])
		}
	}
}

// FuzzExpand checks that any text gives an error, or a value that survives JSON.
func FuzzExpand(f *testing.F) {
	for source := range values {
		f.Add("${{ " + source + " }}")
	}
	s := testScope(f)
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = s.Condition(text) // it must not panic
		refs := ReferencesIn(Str(text))
		if _, err := ParseTemplate(text, nil); err != nil {
			if failure, ok := errors.AsType[*Error](err); !ok || failure.Offset < 0 || failure.Offset > len(text) {
				t.Fatalf("malformed error %#v", err)
			}
			return
		}
		v, err := s.Expand(Str(text))
		if err != nil {
			return
		}
		if _, err := ParseJSON([]byte(encoded(v))); err != nil {
			t.Errorf("the result %s is not JSON: %v", encoded(v), err)
		}
		if refs.Reads("secrets") {
			return
		}
		public := Scope{Status: s.Status, Contexts: s.Contexts.With("secrets", Value{})}
		if other, _ := public.Expand(Str(text)); encoded(other) != encoded(v) {
			t.Errorf("the result depends on secrets, but the references are %v", refs)
		}
	})
}
