package runner

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

// ErrNotRunning is returned by Enter when the attempt is neither running nor retained on this node.
var ErrNotRunning = errors.New("the job is not running on this node; failed jobs are kept only for the duration set by --keep-failed")

// setRun records the attempt's executor run. Shells can be opened while it is not nil.
func (r *Runner) setRun(a *attempt, run executor.Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a.run = run
}

// Enter opens a connection for a shell in a running or retained job. See executor.Enterer.
func (r *Runner) Enter(ctx context.Context, job fsm.JobID, n int) (io.ReadWriteCloser, error) {
	r.mu.Lock()
	var run executor.Run
	var dir string
	for ref, a := range r.attempts {
		if ref.Job == job && ref.N == n && a.state == running {
			run, dir = a.run, r.dir(ref)
		}
	}
	r.mu.Unlock()
	if enterer, ok := run.(executor.Enterer); ok {
		if err := discardReuseReport(dir); err != nil { // a shell can change the result, so no other job may reuse it
			return nil, fmt.Errorf("open shell in job %s, attempt %d: %w", job, n, err)
		}
		return enterer.Enter(ctx)
	}
	if retained := r.retained.find(func(retained *retainedJob) bool { return retained.Ref.Job == job && retained.Ref.N == n }); retained != nil {
		return r.enterRetained(ctx, retained)
	}
	return nil, fmt.Errorf("open shell in job %s, attempt %d: %w", job, n, ErrNotRunning)
}
