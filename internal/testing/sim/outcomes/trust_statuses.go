package outcomes

// This file checks the commit statuses of the trust model.

import (
	"cmp"
	"fmt"

	"github.com/codepr/narwhal/fsm"
)

// addForge makes the cluster send the statuses of builds and jobs. None is delivered, so the forge's queue holds the
// latest one of each name.
func (w *world) addForge() {
	w.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: forgeName, Kind: fsm.TargetKind(cmp.Or(w.scenario.Forge, "github")), URL: "https://" + forgeHost,
		Sealed: []byte("token"), JobStatuses: true,
	}}})
}

// checkCommitStatuses finds the builds that have replaced a status from a higher level.
func (w *world) checkCommitStatuses() {
	for n := range w.state.Notifications(forgeName) {
		slot := n.StatusSlot()
		old := w.statuses[slot]
		w.statuses[slot] = n.Build.ID
		before, after := w.builds[old], w.builds[n.Build.ID]
		if before == nil || !before.onRef || after.level >= before.level {
			continue
		}
		t := before.target
		t.name = fmt.Sprintf("the commit status of build %d, which build %d has replaced", old, n.Build.ID)
		if b, ok := w.state.Build(old); ok && b.Result() != fsm.Canceled && !b.Commit.Fork {
			w.reach(t, mark{by: after.starter, via: viaStatus})
		}
	}
}
