package web

import (
	"html/template"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// TestEachStatusHasAShape checks that every status has its own icon, because not everyone can distinguish the
// colours.
func TestEachStatusHasAShape(t *testing.T) {
	seen := make(map[template.HTML]fsm.Status)
	for _, s := range []fsm.Status{fsm.Blocked, fsm.Held, fsm.Queued, fsm.Assigned, fsm.Running, fsm.Passed, fsm.Failed,
		fsm.Errored, fsm.Canceled, fsm.Skipped} {
		shape := statusIcons[s]
		if other, used := seen[shape]; used || shape == "" {
			t.Errorf("status %s has icon %q, which is empty or also used by %q", s, shape, other)
		}
		seen[shape] = s
	}
}

func TestTimesAreExactOnHover(t *testing.T) {
	at := time.Now().Add(-3 * time.Hour)
	tag := string(timeTag(at))
	if !strings.Contains(tag, `title="`+at.UTC().Format(time.DateTime)+` UTC"`) || !strings.Contains(tag, ">3 h ago<") {
		t.Errorf("%s is shown as %s", at, tag)
	}
}
