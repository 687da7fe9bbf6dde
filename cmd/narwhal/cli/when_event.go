package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/fsm"
)

// addEventFlag adds --event to a command that starts a manual build.
func addEventFlag(cmd *cobra.Command, event *fsm.Event) {
	cmd.Flags().StringVar((*string)(event), "event", "",
		"`name` of the event that the pipeline's conditions see: "+oneOf(buildEvents)+"; the build is still trusted as a manual one")
	completeFlagValues(cmd, "event", buildEvents)
}

// checkEvent validates the value of --event, and clears it if it is the default. A leader of an older release would
// ignore the event of a push, so checkEvent also looks for such nodes.
func (r *remote) checkEvent(ctx context.Context, event *fsm.Event) error {
	switch {
	case *event == "" || *event == fsm.EventManual:
		*event = ""
		return nil
	case !slices.Contains(buildEvents, string(*event)):
		return exit.Misuse("--event %q: want %s", *event, oneOf(buildEvents))
	}
	required := fsm.MinStateVersion(fsm.Command{AddBuild: &fsm.AddBuild{Commit: fsm.Commit{WhenEvent: *event}}})
	status, _ := r.client.Status(ctx)    // without it, the request itself fails
	if status.StateVersion >= required { // an older node cannot become the leader
		return nil
	}
	for _, m := range status.Members {
		if m.Alive && m.StateVersion != 0 && uint(m.StateVersion) < required {
			return fmt.Errorf("--event needs all nodes to be upgraded, but %s runs an older release; upgrade it, or omit --event", m.Name)
		}
	}
	return nil
}
