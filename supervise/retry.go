package supervise

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// failureClasses maps a step's failure cause to the class that "retry.when" names.
var failureClasses = map[fsm.Cause]pipeline.Class{
	fsm.CauseFailure: pipeline.ClassFailure,
	fsm.CauseTimeout: pipeline.ClassTimeout,
	fsm.CauseOOM:     pipeline.ClassOOM,
}

// shouldRetry reports whether a step is retried after the given number of tries.
func shouldRetry(r *pipeline.Retry, res exitResult, tries int) bool {
	class, known := failureClasses[res.cause]
	switch {
	case r == nil || !known || res.status != fsm.Failed || tries > r.Max:
		return false
	case len(r.When) > 0 && !slices.Contains(r.When, class) && !slices.Contains(r.When, pipeline.ClassAlways):
		return false
	default:
		return class != pipeline.ClassFailure || len(r.ExitCodes) == 0 || slices.Contains(r.ExitCodes, res.exitCode)
	}
}

// maxBackoff caps the doubling retry delay. A pipeline cannot configure a longer one.
const maxBackoff = 24 * time.Hour

// retryDelay returns the delay after the given number of tries, which starts at 1.
func retryDelay(r *pipeline.Retry, tries int) time.Duration {
	delay := r.Backoff
	for n := 1; n < tries && delay < maxBackoff; n++ {
		delay *= 2
	}
	return min(delay, maxBackoff)
}
