package mask

import (
	"strings"
	"testing"
)

// The printed texts are the output of the real programs.
func TestOutputOfTools(t *testing.T) {
	const symbols, quotes = `Xk9!mP2&vL(q7/Rt$4`, `Hw3'nB8"cD<5\yU 1`

	for _, c := range []struct{ tool, secret, printed string }{
		{"printf %q", symbols, `Xk9\!mP2\&vL\(q7/Rt\$4`},
		{"printf %q", quotes, `Hw3\'nB8\"cD\<5\\yU\ 1`},
		{"export -p in bash", symbols, `Xk9!mP2&vL(q7/Rt\$4`},
		{"export -p in dash", quotes, `Hw3'"'"'nB8"cD<5\yU 1`},
		{"bash -x without a locale", "pä§s'wort", `p\303\244\302\247s\'wort`},
		{"Python's repr", quotes, `Hw3\'nB8"cD<5\\yU 1`},
		{"Python's quote", symbols, `Xk9%21mP2%26vL%28q7/Rt%244`},
		{"Python's html.escape", quotes, `Hw3&#x27;nB8&quot;cD&lt;5\yU 1`},
		{"Python's XML", quotes, `Hw3'nB8"cD&lt;5\yU 1`},
		{"jq's @html", quotes, `Hw3&apos;nB8&quot;cD&lt;5\yU 1`},
		{"encodeURIComponent", symbols, `Xk9!mP2%26vL(q7%2FRt%244`},
		{"a password in Node's URL", symbols, `Xk9!mP2&vL(q7%2FRt$4`},
		{"console.log of an object", quotes, `Hw3'nB8"cD<5\\yU 1`},
		{"YAML", quotes, `Hw3''nB8"cD<5\yU 1`},
		{"XML of one line", "first line\na<b&c", `a&lt;b&amp;c`},
		{"echo without quotes", " token-8841\t\n", "token-8841"},
		{"eval", `"token-5521"`, "token-5521"},
	} {
		if got := New([]string{c.secret}).String(c.printed); got != Stars {
			t.Errorf("%s: %q is masked as %q", c.tool, c.printed, got)
		}
	}
}

func TestCredentialsInJSON(t *testing.T) {
	set := New([]string{
		`{"clientId":"id-1234-5678","clientSecret":"azure-value\u002b9911","auths":{"r":{"auth":"dXNlcjpwYXNz"}}}`,
		"{\n" + `"project_id": "demo-project",` + "\n" + `"token_uri": "https://example.com",` + "\n" +
			`"private_key": "BEGIN\nfirst-line\nsecond-line\n",` + "\n" + `"token": "none"` + "\n}",
	})

	for _, text := range []string{"azure-value+9911", "dXNlcjpwYXNz", "second-line", `BEGIN\nfirst-line\nsecond-line`} {
		if got := set.String(text); got != Stars {
			t.Errorf("%q is masked as %q", text, got)
		}
	}

	// An output that contains a masked text does not reach other jobs.
	public := strings.Join([]string{"id-1234-5678", "demo-project", "https://example.com", "none"}, " ")
	if got := set.String(public); got != public {
		t.Errorf("%q is masked as %q", public, got)
	}
}

func TestShortWordInQuotesIsNotMasked(t *testing.T) {
	if got := New([]string{`"true"`}).String(`true "true"`); got != "true ***" {
		t.Errorf("got %q", got)
	}
}
