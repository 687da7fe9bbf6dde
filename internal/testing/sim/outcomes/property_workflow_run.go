package outcomes

// This file checks the commit of a deployment after workflow_run. Like property_rules.go, it imports no code of narwhal.

import "slices"

// follow records that the end of a run of another build has started b. The user's request is that for the other build.
func (b *seenBuild) follow(followed *seenBuild) {
	b.followed = followed
	b.createdAt = max(followed.createdAt, followed.retriedAt, followed.approvedAt)
	if at := followed.rollbacks[""]; at > 0 {
		b.rollbacks[""] = at
	}
}

// checkCommitAfterRun checks that x has other files than the run that it follows only if they have passed their tests
// too (property 5), and never after a rollback (4).
func (o *observer) checkCommitAfterRun(x *execution) {
	b, dir := x.build, x.job.dir()
	if b.followed == nil || b.commit.version(dir) == b.followed.commit.version(dir) {
		return
	}
	if at := b.followed.rollbacks[""]; at > 0 && at == b.rollbacks[""] {
		o.violate("4-rollback-to-newer-commit", "%s follows a rollback to commit %d", x, b.followed.commit.id)
	}

	jobs := b.revision.jobs
	test := jobs.find(roleTest + "-" + dir)
	if !jobs.isDue(test, b.ref) || jobs.anyUpstream(test, func(u *propertyJob) bool { return u.Gate != "" }) {
		return
	}

	hasPassed := func(other *execution) bool {
		return other.key.name == test.Name && other.passed() && other.build.commit.version(dir) == b.commit.version(dir)
	}
	if !slices.ContainsFunc(o.executions, hasPassed) {
		o.violate("5-untested-commit-after-run", "%s has version %d, which has not passed", x, b.commit.version(dir))
	}
}
