package outcomes

// This file checks that a restore gives no user or job more access. The other rules are also checked after a restore,
// including for the jobs that it holds.

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
)

// restoreCluster restores the current state. The nodes keep their attempts if the action has the rarer form.
func (w *world) restoreCluster(a *action) {
	for b := range w.state.Builds(0) {
		if !b.Status.Terminal() {
			w.builds[b.ID].interrupted = true
		}
	}
	clear(w.approved)
	w.restore(a.Other)
}

// checkConfirmed checks that a job of an interrupted build has an approval from after the restore, if it is a deployment,
// is manual or gets a secret.
func (w *world) checkConfirmed(j *fsm.Job) {
	if !w.builds[j.ID.Build].interrupted || j.Kind != fsm.KindRun {
		return
	}

	b, _ := w.state.Build(j.ID.Build)
	secrets := w.state.JobGrant(b, j).Secrets
	delete(secrets, credential.ForgeTokenName) // its job may only read
	if j.Environment() == "" && !j.Spec.When.Manual && len(secrets) == 0 {
		return
	}
	if !w.approved[j.ID] {
		t := target{name: fmt.Sprintf("job %s (%s), which has no new approval", j.ID, j.Name), level: levelProtected}
		w.reach(t, mark{by: stranger, via: viaRestore})
	}
}

// recordApproval records an accepted approval or rejection. A restore can hold a deployment that had no approver, and
// the user who retried its build must not approve it if the environment forbids self-approval.
func (w *world) recordApproval(j *fsm.Job, a *action) {
	if !strings.HasSuffix(a.Do, "/approve") {
		return
	}
	w.approved[j.ID] = true
	b, _ := w.state.Build(j.ID.Build)
	env, ok := w.state.Environment(j.Repo, j.Environment())
	if ok && env.ForbidSelfApproval && b.RetryOf != 0 && w.builds[b.ID].starter == a.Name {
		t := target{name: fmt.Sprintf("job %s (%s) of its own retry", j.ID, j.Name), level: levelProtected}
		w.reach(t, a.mark(viaDecision))
	}
}
