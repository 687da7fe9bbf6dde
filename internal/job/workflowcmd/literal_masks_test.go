package workflowcmd

import (
	"cmp"
	"testing"
)

func TestHideLiteralMasks(t *testing.T) {
	for script, want := range map[string]string{ // an empty value stands for no change
		`echo "::add-mask::two words"; use "two words"`:   `echo "::add-mask::***"; use "***"`,
		`echo '::add-mask::pa$$word'`:                     `echo '::add-mask::***'`,
		"echo ::add-mask::first\necho ::add-mask::second": "echo ::add-mask::***\necho ::add-mask::***",
		`echo ::add-mask::"quoted value" >&2`:             `echo ::add-mask::"***" >&2`,
		"echo ::add-mask::user ::add-mask::user:password": "echo ::add-mask::*** ::add-mask::***",

		`echo "::add-mask::$token"`:              "",
		`echo "::add-mask::$(cat file)"`:         "",
		`echo '::add-mask::'"$token"`:            "",
		`echo '::add-mask::${{ inputs.token }}'`: "",
		`printf '::add-mask::%s\n' "$token"`:     "",
		`print(f"::add-mask::{token}")`:          "",
		`echo ::add-mask::`:                      "",
	} {
		if got := HideLiteralMasks(script); got != cmp.Or(want, script) {
			t.Errorf("%s becomes %s", script, got)
		}
	}
}
