package fsm

import (
	"iter"
	"slices"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

const (
	maxNodeLosses = 2 // a job that has lost so many nodes is quarantined
	maxRetries    = 2 // of image_pull, checkout and engine each, where the file says nothing

	firstBackoff      = 5 * time.Second // and four times as long before the second retry
	maxDefaultBackoff = 10 * time.Minute
	// maxBackoff is what a file may ask for, and what doubling comes to at most.
	maxRetryBackoff = 24 * time.Hour
)

// retry says whether a job whose attempt ended as o is tried again, and after
// how long, by a state of a version. The attempt counts already.
func retry(j *Job, o *Outcome, version uint) (wait time.Duration, again bool) {
	hasPolicy := j.Spec != nil && policyApplies(j.Spec.Retry, o.Cause)
	if o.Cause == CauseNodeLost {
		survives := j.Losses() < maxNodeLosses && (j.Spec == nil || j.Spec.OnNodeLoss != pipeline.NodeLossFail)
		if !survives || !hasPolicy {
			return 0, survives
		}
	}
	switch {
	case o.Cause == CauseRejected: // the answer would be asked for again
		return 0, false
	case hasPolicy && o.Cause != CauseEngine: // a file has no retry class for engine errors
		return retryByPolicy(j, o, version)
	case o.Permanent:
		return 0, false
	case o.Cause == CauseImagePull || o.Cause == CauseCheckout || o.Cause == CauseEngine && version >= 6:
		n := j.countEnded(o.Cause)
		return defaultBackoff(n), n <= maxRetries
	default:
		return 0, false
	}
}

// hasUntriedNode reports whether a Docker node on which the job had no attempt could run it.
func hasUntriedNode(j *Job, nodes iter.Seq[*Node]) bool {
	for n := range nodes {
		tried := slices.ContainsFunc(j.Attempts, func(a Attempt) bool { return a.Node == n.ID })
		if !tried && !n.Drained && n.Executor == "docker" && j.Spec != nil && n.Matches(j.Spec.Labels) {
			return true
		}
	}
	return false
}

// speaksOf reports whether a file's retry has a say on a cause. On the
// infrastructure's it has one only where it means them: whoever has tests tried
// again, or not, has not said that a dead node is to fail them.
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

// names reports whether r lists the class of a cause. A file has no word for a
// checkout that failed: it is the same trouble as an image that can't be had.
func listsClass(r *pipeline.Retry, cause Cause) bool {
	if cause == CauseCheckout {
		cause = CauseImagePull
	}
	return slices.Contains(r.When, pipeline.ClassAlways) || slices.Contains(r.When, pipeline.Class(cause))
}

// retryAsAsked goes by the file.
func retryByPolicy(j *Job, o *Outcome, version uint) (wait time.Duration, again bool) {
	r := j.Spec.Retry
	n := j.countTries(version)
	if n > r.Max || !policyCovers(r, o.Cause, o.ExitCode) {
		return 0, false
	}
	if r.Backoff == 0 && (o.Cause == CauseImagePull || o.Cause == CauseCheckout) {
		return defaultBackoff(n), true // at once, it would be no better
	}
	return exponentialBackoff(r.Backoff, n, maxRetryBackoff), true
}

// covers reports whether r names the class of an attempt's end.
func policyCovers(r *pipeline.Retry, cause Cause, exitCode int) bool {
	switch cause {
	case CauseFailure:
		if len(r.ExitCodes) > 0 && !slices.Contains(r.ExitCodes, exitCode) {
			return false
		}
	case CauseTimeout, CauseOOM, CauseImagePull, CauseCheckout, CauseNodeLost:
	default:
		return false // canceled and config come out the same again
	}
	return len(r.When) == 0 || listsClass(r, cause)
}

func defaultBackoff(n int) time.Duration {
	return exponentialBackoff(firstBackoff, 2*n-1, maxDefaultBackoff)
} // 5 s, 20 s

// doubled is backoff before the n-th retry, from 1; most is its bound.
func exponentialBackoff(backoff time.Duration, n int, limit time.Duration) time.Duration {
	for range n - 1 {
		if backoff >= limit {
			break
		}
		backoff *= 2
	}
	return min(backoff, limit)
}

// tries counts the attempts that came to an end of their own, by what the file's retry
// covers; one that never began, or was moved, is none.
func (j *Job) countTries(version uint) int {
	n := 0
	for _, a := range j.Attempts {
		ended := a.Status.Terminal() && a.Cause != "" && a.Status != Canceled
		if ended && (version < 4 || policyCovers(j.Spec.Retry, a.Cause, a.ExitCode)) { // a node of before counts them all
			n++
		}
	}
	return n
}
