package supervise

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestParseAssignments(t *testing.T) {
	for text, want := range map[string]map[string]string{
		"":                                   {},
		"a=1\n\n  \nb=\na=2":                 {"a": "2", "b": ""},
		"a= \"$(x)\" # y=z<<EOF\n":           {"a": ` "$(x)" # y=z<<EOF`},
		"a<<EOF\n1\n\nb=2\n EOF\nEOF\nc=3\n": {"a": "1\n\nb=2\n EOF", "c": "3"},
		"a<<x==\nx==\n":                      {"a": ""},
		"\ufeffa<<E\r\n1\r\n2\r\nE\r\n":      {"a": "1\n2"},
		"\xff\xfea\x00=\x001\x00\n\x00":      {"a": "1"},
	} {
		if got, err := parseAssignments([]byte(text), checkVariableName); err != nil || !maps.Equal(got, want) {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"a=1\nhunter2\n":         "line 2: expected name=value",
		"a<<\n\n":                "line 1: expected name=value",
		"a<<E\n1\nE\nb<<E\n2E\n": "line 4: the closing delimiter is missing",
		"export hunter2=1":       "line 1: invalid variable name",
		"1a=1":                   "line 1: invalid variable name",
		"=1":                     "line 1: invalid variable name",
		"a=\x00":                 "line 1: the value is not UTF-8 text",
		"a=\xff":                 "line 1: the value is not UTF-8 text",
	} {
		_, err := parseAssignments([]byte(text), checkVariableName)
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// formatAssignments writes values in the form with a delimiter.
func formatAssignments(values map[string]string) string {
	var text strings.Builder
	for name, value := range values {
		delimiter := "EOF"
		for strings.Contains(value, delimiter) {
			delimiter += "_"
		}
		fmt.Fprintf(&text, "%s<<%s\n%s\n%[2]s\n", name, delimiter, value)
	}
	return text.String()
}

func TestAssignmentsKeepAnyText(t *testing.T) {
	pieces := []string{"a", "=", "<<", "EOF", "\n", " ", "$(id)", "${X}", "'", `"`, `\`, "#", "é", "b=c"}
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 1))
		want := make(map[string]string)
		for range random.IntN(5) {
			name := fmt.Sprint("v", random.IntN(4))
			for range random.IntN(12) {
				want[name] += pieces[random.IntN(len(pieces))]
			}
		}
		text := formatAssignments(want)
		for _, variant := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")} {
			if got, err := parseAssignments([]byte(variant), checkVariableName); err != nil || !maps.Equal(got, want) {
				t.Fatalf("seed %d: %q: got %q, %v; want %q", seed, variant, got, err, want)
			}
		}
	}
}

func FuzzParseAssignments(f *testing.F) {
	for _, seed := range []string{"a=1\n", "a<<E\n1\n2\nE\n", "\ufeffa.b-c=\r\n", "a<<"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		values, err := parseAssignments(data, pipeline.CheckOutputName)
		if err != nil || len(values) > pipeline.MaxOutputs || pipeline.OutputBytes(values) > pipeline.MaxOutputBytes {
			return
		}
		if err := pipeline.CheckOutputs(values); err != nil {
			t.Fatalf("accepted %q: %v", values, err)
		}
		text := formatAssignments(values)
		if strings.ContainsAny(text, "\r\ufeff") { // these are removed at the ends of a line
			return
		}
		if again, err := parseAssignments([]byte(text), pipeline.CheckOutputName); err != nil || !maps.Equal(again, values) {
			t.Fatalf("%q became %q, %v", values, again, err)
		}
	})
}
