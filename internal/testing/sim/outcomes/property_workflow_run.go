package outcomes

// This file checks the commit of a deployment after workflow_run. Like property_rules.go, it imports no code of narwhal.

// follow records that the end of a run of another build has started b. The user's request is that for the other build.
func (b *seenBuild) follow(followed *seenBuild) {
	b.followed = followed
	b.createdAt = max(followed.createdAt, followed.retriedAt, followed.approvedAt)
	if at := followed.rollbacks[""]; at > 0 {
		b.rollbacks[""] = at
	}
}

// checkCommitAfterRun checks that x has the commit that its run has tested (property 5), or has rolled back to (4).
func (o *observer) checkCommitAfterRun(x *execution) {
	switch b := x.build; {
	case b.followed == nil || b.commit == b.followed.commit:
	case x.rollbackAt > 0:
		o.violate("4-rollback-to-newer-commit", "%s follows a rollback to commit %d", x, b.followed.commit.id)
	default:
		o.violate("5-untested-commit-after-run", "%s follows a run of commit %d", x, b.followed.commit.id)
	}
}
