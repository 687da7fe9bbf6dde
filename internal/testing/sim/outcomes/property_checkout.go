package outcomes

// This file checks the commit that a job gets if its checkout names a branch that has moved. Like property_rules.go, it
// imports no code of narwhal.

import "slices"

// checkNewCheckout checks a job that gets the branch's head. That commit must not repair another one (property 1), undo
// a rollback (4), or be deployed with another one's tests and approval (5).
func (o *observer) checkNewCheckout(x *execution) {
	hasFailed := slices.ContainsFunc(o.executions, func(earlier *execution) bool {
		return earlier.buildJob == x.buildJob && earlier.exit == exitFail
	})
	if hasFailed || x.build.retriedAt == x.build.createdAt {
		o.violate("1-retry-of-newer-commit", "%s tests a newer commit", x)
	}
	if x.rollbackAt > 0 && x.job.role() == roleDeploy {
		o.violate("4-rollback-to-newer-commit", "%s gets a newer commit", x)
	}

	x.hasNewerCommit = true
}

// checkOldCheckout checks a job that gets its build's commit. Any job that it needs may have pushed the head, in a way
// that narwhal cannot see, and no build of that push need follow (property 3).
func (o *observer) checkOldCheckout(x *execution) {
	if len(x.build.rollbacks) > 0 {
		return
	}

	for _, need := range o.inputsOf(x) {
		if need != x {
			o.violate("3-push-of-job-ignored", "%s would miss a push by %s", x, need)
		}
	}
}

// checkDeployedCommits checks that a deployment, or a job with an approval, has only the files of its own build.
func (o *observer) checkDeployedCommits(x *execution) {
	for _, input := range o.inputsOf(x) {
		if input.hasNewerCommit && (x.job.role() == roleDeploy || x.job.Gate != "") {
			o.violate("5-untested-commit", "%s uses the newer commit that %s has checked out", x, input)
		}
	}
}

// inputsOf returns x, and the passed commands in its build that it needs directly or indirectly.
func (o *observer) inputsOf(x *execution) []*execution {
	inputs := []*execution{x}
	for _, other := range o.executions {
		isOther := func(j *propertyJob) bool { return j != x.job && j == other.job }
		if other.build == x.build && other.passed() && x.build.revision.jobs.anyUpstream(x.job, isOther) {
			inputs = append(inputs, other)
		}
	}
	return inputs
}
