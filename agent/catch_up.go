package agent

import (
	"context"
	"fmt"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// ParseCommit returns the commit that a verified webhook of repo with this event type and JSON body would submit. The
// error wraps ErrBadCommit if that commit is invalid, and activity.ErrIgnored if the webhook would start no build.
func (h *Hooks) ParseCommit(
	ctx context.Context, repo string, kind fsm.TargetKind, eventType string, body []byte,
) (fsm.Commit, error) {
	scoped, _, err := h.forRepo(ctx, repo)
	if err != nil {
		return fsm.Commit{}, err
	}

	d := inbox.Delivery{Path: "/hooks/" + string(kind), Event: eventType, Type: "application/json", Repo: repo}
	event, err := scoped.parse(ctx, &d, body)
	switch {
	case err != nil:
		return fsm.Commit{}, err
	case event.ignored != "":
		return fsm.Commit{}, fmt.Errorf("%w: %s", activity.ErrIgnored, event.ignored)
	}
	return event.commit, CheckCommit(event.commit, scoped.config.Protocols)
}
