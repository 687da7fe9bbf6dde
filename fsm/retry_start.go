package fsm

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/duration"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// This file retries an attempt that has failed before its job ran. Such an attempt counts neither as a try of the job's
// retry policy nor as a lost node. A host's failure moves the job, and a server's makes it wait.

const (
	// maxHostFailures limits the attempts that a job gives to broken hosts. They are paused, so only a host that keeps
	// breaking and recovering can reach it.
	maxHostFailures = 20
	// maxHostsTried limits the hosts on which a job fails for an unknown reason.
	maxHostsTried = 6
	// maxOutageGap is how far outside its wait a job can be tried, before the wait begins again.
	maxOutageGap = 15 * time.Minute
)

// recordStartResult stores whether an attempt that has ended with o is a failed start.
func (tx *txn) recordStartResult(j *Job, a *Attempt, o *Outcome) {
	if tx.version < stateversion.SafeDefaults {
		return
	}

	isPlan := j.Kind == KindPlan
	mayBeUnstarted := isPlan || a.StartedAt.IsZero() || o.FailedStart == failedstart.Host // a container can die before its steps
	switch {
	case o.Status == Errored && o.FailedStart.Valid() && mayBeUnstarted:
		a.FailedStart = o.FailedStart
		tx.recordFailedStart(j, a)
	case isPlan && (o.Status == Passed || o.Cause == CauseConfig):
		tx.recordGoodStart(j, a)
	}
}

// retryStart is like retry, for a job whose current attempt a is a failed start.
func (tx *txn) retryStart(j *Job, a *Attempt) (wait time.Duration, shouldRetry bool) {
	var hosts []NodeID // of the failures of this kind
	for _, earlier := range j.runAttempts() {
		if earlier.FailedStart == a.FailedStart {
			hosts = append(hosts, earlier.Node)
		}
	}
	n := len(hosts)

	switch {
	case a.FailedStart == failedstart.Host:
		return 0, n <= maxHostFailures
	case j.declinesRetry(a.Cause):
		return 0, false
	case a.FailedStart.Waits():
		return 0, !tx.outageWait(j).IsZero()
	}

	wait = defaultBackoff(min(n, maxRetries))
	if a.Cause == CauseNodeLost && n == 1 {
		wait = 0
	}

	if j.Spec != nil && a.Cause != CauseEngine && policyApplies(j.Spec.Retry, a.Cause) {
		policy := j.Spec.Retry
		if policy.Backoff > 0 {
			wait = exponentialBackoff(policy.Backoff, n, maxRetryBackoff)
		}
		if n <= policy.Max {
			return wait, true
		}
	}

	isNewHost := slices.Index(hosts, a.Node) == n-1
	return wait, n <= maxRetries || isNewHost && n < maxHostsTried && hasUntriedNode(j, tx.nodesAdmitting(j), false)
}

// declinesRetry reports whether the job's retry policy names a failed pull or checkout, and allows no retry for it.
func (j *Job) declinesRetry(cause Cause) bool {
	needsServer := cause == CauseImagePull || cause == CauseCheckout
	return needsServer && j.Spec != nil && policyApplies(j.Spec.Retry, cause) && j.Spec.Retry.Max == 0
}

// outageWait returns Job.WaitsUntil for a job whose current attempt has ended.
func (tx *txn) outageWait(j *Job) time.Time {
	a, _ := j.Current()
	if !a.FailedStart.Waits() || tx.isDoctorBuild(tx.buildOf(j)) {
		return time.Time{}
	}

	setting, _ := tx.setting(j.Repo, failedstart.WaitSetting)
	if end := j.outageDeadline(setting); a.AssignedAt.Before(end) || a.EndedAt.Before(end) {
		return end
	}
	return time.Time{}
}

// MayWait reports whether a placed job would wait if its attempt found a server down.
func (s *State) MayWait(j *Job) bool {
	if s.version < stateversion.SafeDefaults || len(j.Attempts) < 2 {
		return s.version >= stateversion.SafeDefaults
	}

	a, _ := j.Current()
	setting, _ := s.Setting(j.Repo, failedstart.WaitSetting)
	end := j.outageDeadline(setting)
	return end.IsZero() || a.AssignedAt.Before(end)
}

// outageDeadline returns when the job stops waiting, or zero if it has met no outage since it last ran. setting may be nil.
func (j *Job) outageDeadline(setting *Setting) time.Time {
	text := failedstart.DefaultWait
	if setting != nil {
		text = setting.Value
	}
	limit, _ := duration.Parse(text) // it was validated when it was set

	var end time.Time
	for _, a := range j.runAttempts() {
		// Such a gap means that a clock has jumped, or that the server was not tried for long.
		if a.AssignedAt.After(end.Add(maxOutageGap)) || a.AssignedAt.Before(end.Add(-limit-maxOutageGap)) {
			end = time.Time{}
		}

		switch {
		case a.FailedStart.Waits() && end.IsZero():
			end = a.EndedAt.Add(limit)
		case a.FailedStart == "" && a.Status.Terminal():
			end = time.Time{}
		}
	}
	return end
}

// endOutage lets the jobs of a repository stop waiting, after one that had failed with this cause has started.
func (tx *txn) endOutage(repo string, cause Cause) {
	for _, j := range collect(&tx.queued, nil) {
		if j.Repo != repo || j.WaitsUntil.IsZero() {
			continue
		}

		if a, _ := j.Current(); a.Cause == cause {
			next := *j
			next.WaitsUntil = time.Time{}
			tx.putJob(&next)
		}
	}
}
