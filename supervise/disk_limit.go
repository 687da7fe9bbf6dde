package supervise

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// errDiskLimit is the cause that stops a job whose workspace exceeds Task.DiskBytes.
var errDiskLimit = errors.New("exceeded the job's disk limit")

// withDiskLimit runs steps, and stops them if dir, which messages call label, exceeds the limit. It checks again at the
// end, so that the result does not depend on when the last measurement happened.
func (t *Task) withDiskLimit(ctx context.Context, dir, label string, steps func(context.Context) exitResult) exitResult {
	if t.DiskBytes == 0 {
		return steps(ctx)
	}
	ctx, stop := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop(nil)

	limit := diskusage.Limit{Dir: dir, Bytes: t.DiskBytes}
	exceeded := fmt.Errorf("%s %w of %s; %s", label, errDiskLimit, t.DiskLimit, jobspec.RaiseAdvice("disk", t.Workflow != nil))
	if limit.Exceeded(ctx) { // check first, instead of killing a step that has just started
		stop(exceeded)
		return stoppedResult(ctx)
	}
	watching.Go(func() {
		if limit.Watch(ctx) {
			stop(exceeded)
		}
	})

	res := steps(ctx)
	if passed(res) && limit.Exceeded(ctx) {
		stop(exceeded)
	}
	if passed(res) && errors.Is(context.Cause(ctx), errDiskLimit) {
		return stoppedResult(ctx)
	}
	return res
}
