package supervise

import (
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// classes are the failure classes of what a step can end by.
var failureClasses = map[fsm.Cause]pipeline.Class{
	fsm.CauseFailure: pipeline.ClassFailure,
	fsm.CauseTimeout: pipeline.ClassTimeout,
	fsm.CauseOOM:     pipeline.ClassOOM,
}

// again reports whether a step that has been tried so often is tried once more.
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

// maxBackoff is where a pause stops to double: a file can't ask for more.
const maxBackoff = 24 * time.Hour

// backoff is the pause after so many tries, from 1.
func retryDelay(r *pipeline.Retry, tries int) time.Duration {
	delay := r.Backoff
	for n := 1; n < tries && delay < maxBackoff; n++ {
		delay *= 2
	}
	return min(delay, maxBackoff)
}

// sleep reports whether ctx has not ended meanwhile.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
