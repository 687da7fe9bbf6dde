package runner

import (
	"context"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// refVerifier is a Checkout that can verify commits. If the Checkout does not implement it, no build gets a restricted
// secret.
type refVerifier interface {
	// VerifyRef reports whether the remote confirms c; see fsm.Verified. head is the commit that c.Ref points to.
	VerifyRef(ctx context.Context, c fsm.Commit, build fsm.BuildID) (head string, verified bool, err error)
}

// verifyRef looks up the build's commit on the remote, if the leader has requested that. The build runs whatever the
// result is.
func (r *Runner) verifyRef(a *attempt, sysLog *systemLog) *fsm.RefVerification {
	git, ok := r.cfg.Checkout.(refVerifier)
	if !ok || !a.work.VerifyRef {
		return nil
	}
	const effect = "so the build gets no restricted secrets or environments"
	c := a.work.Commit
	head, verified, err := git.VerifyRef(a.prepCtx, c, a.ref.Job.Build)
	switch {
	case err != nil:
		sysLog.logf("could not verify the commit with the remote, %s: %v", effect, err)
		return &fsm.RefVerification{Result: fsm.RemoteFailed}
	case !verified:
		sysLog.logf("the remote does not confirm the commit for %s, %s", c.Ref, effect)
		return &fsm.RefVerification{Result: fsm.NotOnRef, Head: head}
	}
	return &fsm.RefVerification{Result: fsm.Verified, Head: head}
}

// checkPlanSupport rejects a plan that needs a newer state version than the cluster has during a rolling upgrade. An
// older leader would ignore the new fields.
func checkPlanSupport(w link.Work, p *pipeline.Pipeline) error {
	return fsm.CheckPlanVersion(p, clusterVersion(w))
}

// downgradePlan removes the optional fields that are newer than the cluster's state version. An older leader cannot
// remove them from a packed plan, and would stop at them.
func downgradePlan(w link.Work, p *pipeline.Pipeline) pipeline.Pipeline {
	c := fsm.Command{FinishAttempt: &fsm.FinishAttempt{Outcome: fsm.Outcome{Plan: p}}}
	return *fsm.Downgrade(c, clusterVersion(w)).FinishAttempt.Outcome.Plan
}

// clusterVersion returns the state version of the leader that sent a plan job. Older leaders do not report it.
func clusterVersion(w link.Work) uint {
	const withEnvironments = 8 // the version that Work.Environments stands for
	version := uint(withEnvironments - 1)
	if w.Environments {
		version = withEnvironments
	}
	return max(version, w.StateVersion)
}
