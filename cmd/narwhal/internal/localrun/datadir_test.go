package localrun

import (
	"strings"
	"testing"
)

func TestRunNodeIDIsValidInContainerNames(t *testing.T) {
	for dir, want := range map[string]string{"/cache/api.v2": "run-api.v2-", "/cache/my äpp (2)": "run-my__pp__2_-"} {
		if got := runNodeID(dir); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %q, want the prefix %q", dir, got, want)
		}
	}
}
