package planner

import (
	"context"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/skipmarker"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/runner/internal/failure"
)

// refInspector is a Checkout that can look up refs and commit messages. If the Checkout does not implement it, no
// ref is verified and no push is skipped.
type refInspector interface {
	// RefHead returns the commit that c.Ref points to on the remote, or "" if there is no such ref.
	RefHead(ctx context.Context, c fsm.Commit, build fsm.BuildID) (string, error)
	// Verify reports how far the remote confirms c for its ref, which points to head.
	Verify(ctx context.Context, c fsm.Commit, head string, build fsm.BuildID) (fsm.Verification, error)
	// Message returns the commit's full message.
	Message(ctx context.Context, c fsm.Commit) (string, error)
}

// refLookup is the remote's answer about a build's ref. A part is nil unless the leader has requested it.
type refLookup struct {
	check        *fsm.RefCheck
	verification *fsm.RefVerification
}

// lookUpRef asks the remote whether the build's commit is on its ref. fetched reports whether the commit is in the
// mirror.
//
// If the lookup fails, the commit is built as if it were not on the ref. lookUpRef returns an error instead
// if that could give a webhook's build a wrong result: a newer push may already have been built, and a pull request
// would run as a fork's. It also does during an outage, so that the build waits instead of running without its secrets.
func (p *Planner) lookUpRef(ctx context.Context, fetched bool) (found refLookup, err error) {
	c, build := p.work.Commit, p.build
	check, verify := p.work.CheckRef && (fetched || !c.Unverified), p.work.VerifyRef && fetched
	git, ok := p.cfg.Checkout.(refInspector)
	if !ok || !check && !verify {
		return found, nil
	}
	head, err := git.RefHead(ctx, c, build)
	if err != nil && check && !c.Unverified {
		return found, err
	}
	if err == nil && check {
		found.check = &fsm.RefCheck{Head: head, Contains: c.Unverified && head == c.SHA}
	}
	result := fsm.Verified
	if err == nil && (verify || c.Unverified && head != c.SHA) {
		result, err = git.Verify(ctx, c, head, build)
	}
	if err == nil && result == fsm.NotOnRef {
		result, err = p.verifyByRun(ctx, head)
	}
	if err != nil && (ctx.Err() != nil || c.Event == fsm.EventPullRequest && !c.Unverified) {
		return found, err
	}

	leaderHandlesOutages := p.work.MayWait || p.work.OutageTries > 0
	if err != nil && leaderHandlesOutages && failedstart.IsOutage(err.Error()) {
		return found, err
	}
	if err != nil {
		result = fsm.RemoteFailed
	}
	if found.check != nil && c.Unverified && result == fsm.Verified {
		found.check.Contains = true
	}
	if verify {
		found.verification = &fsm.RefVerification{Result: result, Head: head}
	}
	logLookup(p.logf, c, result, head, err)
	if verify && c.Activity != nil && c.Activity.Merged {
		found.verification.OnBase, err = p.isOnBase(ctx, git)
		return found, err
	}
	return found, nil
}

// isOnBase reports whether the commit of a merged pull request is in the first-parent history of its base branch.
func (p *Planner) isOnBase(ctx context.Context, git refInspector) (bool, error) {
	c := p.work.Commit
	base := fsm.Commit{Repo: c.Repo, CloneURL: c.CloneURL, SHA: c.SHA, Ref: "refs/heads/" + c.Base, Event: fsm.EventPush}
	if c.Base == "" {
		return false, nil
	}

	head, err := git.RefHead(ctx, base, p.build)
	if err != nil {
		return false, err
	}

	result, err := git.Verify(ctx, base, head, p.build)
	return err == nil && result == fsm.Verified, err
}

// verifyByRun checks a commit that is not in the first-parent history of its ref, which points to head. It is still verified
// if the build follows a run that found it there, and a merge, as by git pull, has since made it a second parent.
func (p *Planner) verifyByRun(ctx context.Context, head string) (fsm.Verification, error) {
	c := p.work.Commit
	git, ok := p.cfg.Checkout.(historyReader)
	if !ok || head == "" || c.Unverified || c.Activity == nil {
		return fsm.NotOnRef, nil
	}
	if run := c.Activity.Run; run == nil || !run.Protected || run.Ref != c.Ref || run.SHA != c.SHA {
		return fsm.NotOnRef, nil
	}

	if merged, err := git.IsAncestor(ctx, c, head); err != nil || !merged {
		return fsm.NotOnRef, err
	}
	return fsm.Verified, nil
}

// defaultRefReader is a Checkout that can read the ref that a remote's HEAD points to.
type defaultRefReader interface {
	DefaultRef(ctx context.Context, url string) (string, error)
}

// remoteDefaultBranch returns the default branch according to git, or "". A webhook can claim any.
func (p *Planner) remoteDefaultBranch(ctx context.Context) string {
	git, ok := p.cfg.Checkout.(defaultRefReader)
	if !ok {
		return ""
	}

	ref, err := git.DefaultRef(ctx, p.work.Commit.CloneURL)
	if err != nil {
		p.logf("could not read the default branch, so no branch is protected yet: %v", err)
	}
	return strings.TrimPrefix(ref, "refs/heads/")
}

// maxLagTries limits the wait for a git server that lags to about a minute, because an undone push looks the same.
const maxLagTries = 6

// serverLags reports whether a fetch has failed because the remote still has the ref from before the push, as a replica
// can when the webhook arrives.
func (p *Planner) serverLags(ctx context.Context, fetchErr error) bool {
	c := p.work.Commit
	git, ok := p.cfg.Checkout.(refInspector)
	continuesRef := c.Event == fsm.EventPush && c.Previous != "" && !p.work.CheckRef && !c.Unverified
	mayWait := p.work.MayWait && p.work.OutageTries < maxLagTries
	if !ok || !continuesRef || !mayWait || !failure.Outcome(fetchErr, fsm.CauseCheckout).Permanent {
		return false
	}

	head, err := git.RefHead(ctx, c, p.build)
	return err == nil && head == c.Previous
}

func logLookup(logf Logf, c fsm.Commit, result fsm.Verification, head string, err error) {
	const effect = "so the build gets no restricted secrets or environments, and does not write that ref's cache or badge"
	switch {
	case err != nil:
		logf("could not verify that the commit is on %s, %s: %v", c.Ref, effect, err)
	case result == fsm.NotOnRef && c.Event == fsm.EventPullRequest:
		logf("the commit is on no branch of the repository, so it is built as a fork's")
	case result == fsm.OnBranch:
		logf("the commit is on a branch but not on %s, so the build gets no restricted secrets or environments", c.Ref)
	case result != fsm.Verified:
		logf("the commit is not on %s, %s", c.Ref, effect)
	case head != "" && head != c.SHA:
		logf("%s points to %s on the remote", c.Ref, head)
	}
}

// onNoBranch reports whether the lookup gives a pull request the trust level of a fork.
func (l refLookup) onNoBranch(c fsm.Commit) bool {
	v := l.verification
	return c.Event == fsm.EventPullRequest && v != nil && (v.Result == fsm.NotOnRef || v.Result == fsm.RemoteFailed)
}

// plansFork reports whether the plan job is for a fork. The leader learns the result of the lookup only with the plan.
func (p *Planner) plansFork() bool { return p.work.FromFork() || p.onNoBranch }

// verifiedWork returns the assignment with the trust level and the event that the plan's jobs will have.
func (p *Planner) verifiedWork() link.Work {
	work := *p.work
	work.Commit.Fork = p.plansFork()
	work.Commit.Payload = p.payload
	return work
}

// skipMarker returns the skip marker in the message of a push to a branch, or "".
func (p *Planner) skipMarker(ctx context.Context) string {
	c := p.work.Commit
	git, ok := p.cfg.Checkout.(refInspector)
	if !ok || c.Event != fsm.EventPush || c.Bundle != "" {
		return ""
	}
	message, err := git.Message(ctx, c)
	if err != nil { // for example, it is too large to read
		message = c.Message
	}
	return skipmarker.Find(message)
}
