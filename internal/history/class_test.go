package history

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// The list of pull requests shows the newest build of this class, and a label runs only some jobs.
func TestActivityIsNotCurrent(t *testing.T) {
	own := fsm.Build{Commit: fsm.Commit{Event: fsm.EventPullRequest}, RefState: fsm.RefCurrent, Status: fsm.Failed}
	label := own
	label.Commit.Activity = new(activity.Activity)
	if !ClassCurrent.has(&own) || ClassCurrent.has(&label) {
		t.Errorf("the pull request's build has the classes %b, and the label's %b", classOf(&own), classOf(&label))
	}
}
