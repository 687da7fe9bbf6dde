package outcomes

// This file checks the comments on pull requests. Unlike the statuses, they are delivered after each event.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// deliverComments moves the new comments to c.comments. Each must be a result of its pull request's head.
func (c *comparison) deliverComments() error {
	for _, n := range slices.Collect(c.cluster.state.Notifications(forgeName)) {
		if !n.Comment {
			continue
		}
		b := n.Build
		if !c.isOfPullRequestHead(b) || !hasVerdict(b) {
			return fmt.Errorf("the comment on %s shows build %d, which is %s, or not of its head", b.Commit.Ref, b.ID, b.Result())
		}
		c.comments[b.Commit.Ref] = b
		c.cluster.must(fsm.Command{SettleNotice: &fsm.RecordDelivery{
			To: n.To, Seq: n.Seq, Try: n.Tries, Answer: fsm.DeliveryResult{Fate: fsm.Delivered},
		}})
	}
	return nil
}

// checkComments returns an error if the status of a pull request's head has a verdict that its comment lacks.
func (c *comparison) checkComments() error {
	for n := range c.cluster.state.Notifications(forgeName) {
		b, shown := n.Build, c.comments[n.Build.Commit.Ref]
		if n.Job != nil || !c.isOfPullRequestHead(b) || !hasVerdict(b) || c.sharesCommit(b) {
			continue
		}
		if shown == nil || shown.ID != b.ID || shown.Result() != b.Result() {
			return fmt.Errorf("the comment on %s lacks the result %s of build %d", b.Commit.Ref, b.Result(), b.ID)
		}
	}
	return nil
}

// sharesCommit reports whether another pull request has a build of b's commit. The status counts that build's jobs,
// but the comment does not.
func (c *comparison) sharesCommit(b *fsm.Build) bool {
	return slices.ContainsFunc(c.model.builds, func(other *build) bool {
		return other.event == doPullRequest && other.commit.sha == b.Commit.SHA && other.ref.name != b.Commit.Ref
	})
}

// isOfPullRequestHead reports whether b is a pull request's own build of the last commit that narwhal has heard of.
func (c *comparison) isOfPullRequestHead(b *fsm.Build) bool {
	pushes := c.model.pushes[ref{b.Commit.Repo, b.Commit.Ref}]
	return strings.HasPrefix(b.Commit.Ref, "refs/pull/") && b.Commit.Activity == nil &&
		len(pushes) > 0 && pushes[len(pushes)-1].commit.sha == b.Commit.SHA
}

func hasVerdict(b *fsm.Build) bool { return b.Result().Terminal() && b.Result() != fsm.Canceled }
