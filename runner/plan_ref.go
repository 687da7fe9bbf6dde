package runner

import (
	"context"
	"regexp"

	"github.com/codepr/narwhal/fsm"
)

// refInspector is a Checkout that can look up refs and commit messages. If the Checkout does not implement it, no
// ref is verified and no push is skipped.
type refInspector interface {
	// RefHead returns the commit that c.Ref points to on the remote, or "" if there is no such ref.
	RefHead(ctx context.Context, c fsm.Commit, build fsm.BuildID) (string, error)
	// IsAncestor reports whether c is head or one of its ancestors.
	IsAncestor(ctx context.Context, c fsm.Commit, head string) (bool, error)
	// Message returns the commit's full message.
	Message(ctx context.Context, c fsm.Commit) (string, error)
}

// checkRef looks up the build's ref on the remote, if the leader has requested that. fetched reports whether the
// commit is in the mirror.
//
// If the remote does not respond, an unverified commit is built as if it were not on the ref. For a push, checkRef
// returns an error instead, because a newer push may already have been built.
func (r *Runner) checkRef(a *attempt, sysLog *systemLog, fetched bool) (*fsm.RefCheck, error) {
	c := a.work.Commit
	git, ok := r.cfg.Checkout.(refInspector)
	if !ok || !a.work.CheckRef || c.Unverified && !fetched {
		return nil, nil //nolint:nilnil // there is nothing to check
	}
	head, err := git.RefHead(a.prepCtx, c, a.ref.Job.Build)
	check := &fsm.RefCheck{Head: head}
	if err == nil && c.Unverified && head != "" {
		check.Contains, err = git.IsAncestor(a.prepCtx, c, head)
	}
	switch {
	case err != nil && (!c.Unverified || a.prepCtx.Err() != nil):
		return nil, err
	case err != nil:
		sysLog.logf("could not verify that the commit is on %s, so it does not write that ref's cache or badge: %v", c.Ref, err)
		return nil, nil //nolint:nilnil // the state machine treats it as not on the ref
	case c.Unverified && !check.Contains:
		sysLog.logf("the commit is not on %s, so it does not write that ref's cache or badge", c.Ref)
	case head != "" && head != c.SHA:
		sysLog.logf("%s points to %s on the remote", c.Ref, head)
	}
	return check, nil
}

// skipMarkers matches the ways in which a commit message asks CI systems to skip a push.
var skipMarkers = regexp.MustCompile(
	`(?im)\[(?:skip[ _-](?:ci|narwhal)|(?:ci|narwhal)[ _-]skip|no[ _-]ci)\]|\*\*\*NO_CI\*\*\*|^skip-checks: ?true\b`)

// skipMarker returns the skip marker in the message of a push to a branch, or "".
func (r *Runner) skipMarker(a *attempt) string {
	c := a.work.Commit
	git, ok := r.cfg.Checkout.(refInspector)
	if !ok || c.Event != fsm.EventPush || c.Bundle != "" {
		return ""
	}
	message, err := git.Message(a.prepCtx, c)
	if err != nil { // for example, it is too large to read
		message = c.Message
	}
	return skipMarkers.FindString(message)
}
