package api

import (
	"net/http"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

const whenEventDoc = "Event that the pipeline's conditions and NARWHAL_EVENT see: push, tag, pull_request, schedule or " +
	"manual (the default). The build is a manual one for everything else"

// applyWhenEvent checks c.WhenEvent, which a request has set, against c's ref. For a pull request, it also sets the base
// to the default branch.
func applyWhenEvent(s *fsm.State, c *fsm.Commit) *Problem {
	invalid := func(format string, args ...any) *Problem {
		return problem(http.StatusUnprocessableEntity, CodeInvalid, "event: "+format, args...)
	}
	switch c.WhenEvent {
	case "", fsm.EventManual:
		c.WhenEvent = ""
	case fsm.EventTag:
		if c.Tag() == "" {
			return invalid("tag needs a tag, but the build is of %s: use `narwhal start --ref TAG`, or the event push", c.Ref)
		}
	case fsm.EventPush, fsm.EventSchedule, fsm.EventPullRequest:
		if c.Tag() != "" || c.Event != fsm.EventManual { // an upload may have a detached HEAD
			return invalid("%s needs a branch, but the build is of %s: name a branch, or use the event tag for a tag",
				c.WhenEvent, c.Ref)
		}
	default:
		return invalid("%.60q is unknown: use push, tag, pull_request, manual or schedule", c.WhenEvent)
	}
	if c.WhenEvent == fsm.EventPullRequest {
		c.Base = strings.TrimPrefix(s.DefaultRef(c.Repo), "refs/heads/")
	}
	return nil
}
