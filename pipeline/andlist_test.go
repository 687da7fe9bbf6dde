package pipeline

import (
	"strings"
	"testing"
)

// In each script, ▸ marks the position of the only warning.
func TestIgnoredAndList(t *testing.T) {
	for _, script := range []string{
		"▸a && b\nc",
		"# é\n\necho é; ▸a && b\nc",
		"▸a &&\n  b\nc",
		"▸a && test -f x && b\nc",
		"▸grep x y && b\nc",
		"echo ${matrix.v} $${x}; ▸a && b\nc",
		"set +e\na && b\nset -e\n▸a && b\nc",

		"c\na && b\n# comment",
		"a && b; c",
		"a && b || exit 1\nc",
		"a && b &\nc",
		"a && b\nstatus=$?",
		"set +e\na && b\nc",
		"if a && b; then c; fi\nc",
		"cat <<E\na && b\nE\nc",
		"echo 'a && b\n'\nc",
		"a && b\nfi",
		"[ -f x ] && b\n[[ -f x ]] && b\ntest -f x && [ -f y ] && b\n((x)) && b\n! a && b\nc",
		"command -v a >/dev/null && b\nwhich a && b\ngrep -q x y && b\na | grep -Fq x && b\ngrep --quiet x && b\nc",
	} {
		text := "jobs:\n a:\n  matrix: {v: [1]}\n  steps:\n  - command: |\n      " +
			strings.ReplaceAll(script, "\n", "\n      ") + "\n"
		for _, lineEnd := range []string{"\n", "\r\n"} {
			got := mustRead(t, strings.NewReplacer("▸", "", "\n", lineEnd).Replace(text)).Warnings
			before, _, marked := strings.Cut(text, "▸")
			if !marked {
				if len(got) > 0 {
					t.Errorf("%q: unexpected warnings: %v", script, got)
				}
				continue
			}
			line, column := strings.Count(before, "\n")+1, len([]rune(before[strings.LastIndexByte(before, '\n'):]))
			if len(got) != 1 || got[0].Line != line || got[0].Column != column ||
				!strings.Contains(got[0].Message, "does not fail the step") {
				t.Errorf("%q: got %v, want one warning at %d:%d", script, got, line, column)
			}
		}
	}
}
