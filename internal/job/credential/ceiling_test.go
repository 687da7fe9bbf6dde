package credential

import (
	"strings"
	"testing"
)

func TestCheckCeiling(t *testing.T) {
	for ceiling, want := range map[Ceiling]string{
		"none": "", "read": "", "write:protected": "", "read,contents=write:protected,pull-requests=write": "",
		"none,read": "invalid level", "contents": "invalid level", "contents:write": "invalid level", "write-all": "invalid level",
		"contents=write:main": "invalid level", "administration=write": "unknown scope", "id-token=write": "unknown scope",
	} {
		if err := ceiling.Check(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", ceiling, err, want)
		}
	}
}
