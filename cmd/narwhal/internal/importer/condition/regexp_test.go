package condition

import (
	"errors"
	"os/exec"
	"regexp"
	"regexp/syntax"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// TestRegexpTranslations compares the globs and the expression for grep with Go's own result.
func TestRegexpTranslations(t *testing.T) {
	values := strings.Fields(`main Main v1.2.3 v1.2 v1x2x3 v10.0.1-rc1 release/1 a/release/1 [skip] a-b a^b a\b`)
	for _, expression := range []string{
		`^main$`, `(?i)^main$`, `^(main|release/.*)$`, `release`, `^v\d+\.\d+\.\d+$`, `^v[0-9.]{3,}(-rc\d)?$`,
		`\[skip\]`,
		`^[^/]+$`, `a[-^\\]b`, `^ma|3$`, `.*/1$`, `^\w+$`,
	} {
		tree, err := syntax.Parse(expression, syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		globs, hasGlobs := searchGlobs(tree)
		var want string
		for _, value := range values {
			matches := regexp.MustCompile(expression).MatchString(value)
			if matches {
				want += value + "\n"
			}
			if f, _ := Matches(draft.Lit(value), globs); hasGlobs && (len(f) > 0) != matches { // a literal has no error
				t.Errorf("%s: the globs %q differ for %q", expression, globs, value)
			}
		}
		extended, ok := posix(tree)
		grep := exec.Command("grep", "-E", "-e", extended)
		grep.Stdin = strings.NewReader(strings.Join(values, "\n") + "\n")
		got, err := grep.Output()
		if !ok || err != nil && !errors.As(err, new(*exec.ExitError)) || string(got) != want {
			t.Errorf("%s as %s: got %q, want %q; error %v", expression, extended, got, want, err)
		}
	}
}
