package fsm

import "github.com/codepr/narwhal/internal/lib/stateversion"

// settingComments is the setting that turns on the comment on pull requests. Package internal/settings defines it.
const settingComments = "pull-request-comments"

// notifyComment enqueues the comment on the pull request of b, whose commit status has just been enqueued. All commits
// of a pull request share the comment, so only a result for its head counts.
func (tx *txn) notifyComment(forge *NotificationTarget, b *Build) {
	c := &b.Commit
	if tx.version < stateversion.Outcomes || !c.isOfPullRequest() || !b.Result().Terminal() || b.Result() == Canceled {
		return
	}
	if on, ok := tx.setting(c.Repo, settingComments); !ok || on.Value != "true" {
		return
	}
	if head := tx.pushesOf(c).newest(); head == nil || head.Commit.SHA != c.SHA {
		return
	}
	tx.enqueueNotification(forge, &Notification{Seq: tx.nextNotification, To: forge.Name, At: tx.now, Build: b, Comment: true})
	tx.nextNotification++
}

// isOfPullRequest reports whether the forge has reported c as the head of a pull request.
func (c *Commit) isOfPullRequest() bool {
	return c.Event == EventPullRequest && c.PullRequest > 0 && !c.Unverified && !c.InMergeQueue() && c.Activity == nil
}
