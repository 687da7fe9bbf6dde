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

	// GitLab shows only the statuses of the source project, to which the token cannot write if that is a fork.
	isOn := tx.version >= stateversion.SafeDefaults && forge.Kind == KindGitLab && c.fromFork()
	if setting, ok := tx.setting(c.Repo, settingComments); ok {
		isOn = setting.Value == "true"
	}
	if !isOn {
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
