package skipmarker

import "testing"

func TestFind(t *testing.T) {
	for message, want := range map[string]string{
		"bump [skip ci]": "[skip ci]", "[CI SKIP] bump": "[CI SKIP]", "bump\n\n[no ci]\n": "[no ci]",
		"bump [skip-ci]": "[skip-ci]", "bump [skip narwhal]": "[skip narwhal]", "bump ***NO_CI***": "***NO_CI***",
		"bump\n\n\nskip-checks: true\n": "skip-checks: true",
		"do not skip ci":                "", "[skip actions]": "", "explain skip-checks: true": "", "[skip cider]": "",
	} {
		if got := Find(message); got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}
