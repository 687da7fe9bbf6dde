package fsm

import (
	"iter"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

const (
	maxNodeLosses = 2 // a job is quarantined after this many node losses
	maxRetries    = 2 // default for each of image_pull, checkout and engine

	firstBackoff      = 5 * time.Second // the second retry waits four times as long
	maxDefaultBackoff = 10 * time.Minute
	// maxRetryBackoff limits the backoff that a pipeline file can set, also after doubling.
	maxRetryBackoff = 24 * time.Hour
)

// retry reports whether a job whose attempt ended with o is retried under the given state version, and after what
// delay. j.Attempts must already include that attempt.
func retry(j *Job, o *Outcome, version uint) (wait time.Duration, shouldRetry bool) {
	if a, _ := j.Current(); j.isFreeShortage(&a) {
		return retryAfterShortage(j)
	}

	hasPolicy := j.Spec != nil && policyApplies(j.Spec.Retry, o.Cause)
	if o.Cause == CauseNodeLost {
		survives := j.Losses() < maxNodeLosses && (j.Spec == nil || j.Spec.OnNodeLoss != pipeline.NodeLossFail)
		if !survives || !hasPolicy {
			return 0, survives
		}
	}
	switch {
	case o.Cause == CauseRejected: // a retry would only ask for approval again
		return 0, false
	case o.Cause == CauseDenied:
		return 0, false
	case hasPolicy && o.Cause != CauseEngine: // the pipeline format has no retry class for engine errors
		return retryByPolicy(j, o, version)
	case o.Permanent:
		return 0, false
	case o.Cause == CauseImagePull || o.Cause == CauseCheckout || o.Cause == CauseEngine && version >= stateversion.Order:
		n := j.countEnded(o.Cause)
		return defaultBackoff(n), n <= maxRetries
	default:
		return 0, false
	}
}

// hasUntriedNode reports whether the job could run on a node on which it has had no attempt.
func hasUntriedNode(j *Job, nodes iter.Seq[*Node], needsDocker bool) bool {
	for n := range nodes {
		tried := slices.ContainsFunc(j.Attempts, func(a Attempt) bool { return a.Node == n.ID })
		matches := j.Spec == nil || n.Matches(j.Spec.Labels)
		if !tried && !n.Drained && matches && (!needsDocker || n.Executor == "docker" && j.Spec != nil) {
			return true
		}
	}
	return false
}

// policyApplies reports whether a job's retry policy governs failures with this cause. It governs an infrastructure
// failure only if it covers that cause, so that a policy for failing tests does not disable the retry after a node
// loss.
func policyApplies(r *pipeline.Retry, cause Cause) bool {
	switch {
	case r == nil:
		return false
	case cause != CauseNodeLost && cause != CauseImagePull && cause != CauseCheckout:
		return true
	case len(r.When) == 0:
		return r.Max > 0
	default:
		return listsClass(r, cause)
	}
}

// listsClass reports whether r.When includes the class of a cause. The pipeline format has no class for a failed
// checkout, so that counts as image_pull.
func listsClass(r *pipeline.Retry, cause Cause) bool {
	if cause == CauseCheckout {
		cause = CauseImagePull
	}
	return slices.Contains(r.When, pipeline.ClassAlways) || slices.Contains(r.When, pipeline.Class(cause))
}

// retryByPolicy applies the job's own retry policy.
func retryByPolicy(j *Job, o *Outcome, version uint) (wait time.Duration, shouldRetry bool) {
	r := j.Spec.Retry
	n := j.countTries(version)
	if n > r.Max || !policyCovers(r, o.Cause, o.ExitCode) {
		return 0, false
	}
	if r.Backoff == 0 && (o.Cause == CauseImagePull || o.Cause == CauseCheckout) {
		return defaultBackoff(n), true // an immediate retry would fail again
	}
	return exponentialBackoff(r.Backoff, n, maxRetryBackoff), true
}

// policyCovers reports whether r retries an attempt that ended with this cause and exit code.
func policyCovers(r *pipeline.Retry, cause Cause, exitCode int) bool {
	switch cause {
	case CauseFailure:
		if len(r.ExitCodes) > 0 && !slices.Contains(r.ExitCodes, exitCode) {
			return false
		}
	case CauseTimeout, CauseOOM, CauseImagePull, CauseCheckout, CauseNodeLost:
	default:
		return false // a retry cannot fix a cancellation or a config error
	}
	return len(r.When) == 0 || listsClass(r, cause)
}

func defaultBackoff(n int) time.Duration {
	return exponentialBackoff(firstBackoff, 2*n-1, maxDefaultBackoff)
} // 5 s, 20 s

// exponentialBackoff returns the delay before the n-th retry, counting from 1. It doubles backoff for each retry, up
// to limit.
func exponentialBackoff(backoff time.Duration, n int, limit time.Duration) time.Duration {
	for range n - 1 {
		if backoff >= limit {
			break
		}
		backoff *= 2
	}
	return min(backoff, limit)
}

// countTries counts the ended attempts that the job's retry policy covers. Attempts that never started or were moved
// do not count, and neither does the one that was retried with more memory.
func (j *Job) countTries(version uint) int {
	n := 0
	if j.RetriedOOM && policyCovers(j.Spec.Retry, CauseOOM, 0) {
		n--
	}
	for _, a := range j.runAttempts() {
		ended := a.Status.Terminal() && a.Cause != "" && a.Status != Canceled && a.FailedStart == "" && !j.isFreeShortage(&a)
		// Before version 4, every cause counts.
		if ended && (version < stateversion.AwaitingApproval || policyCovers(j.Spec.Retry, a.Cause, a.ExitCode)) {
			n++
		}
	}
	return n
}
