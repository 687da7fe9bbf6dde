package supervise

import (
	"context"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// maxCondition limits the text of a condition in the log, in bytes.
const maxCondition = 200

// stepEnd is the result of the step with the given index.
type stepEnd struct {
	step   int
	result exitResult
}

// runSteps runs the steps. It returns the result of the first step that fails without allow_failure, if there is
// one.
func (r *run) runSteps(ctx context.Context) exitResult {
	if res := r.reinstall(ctx); !passed(res) {
		return res
	}
	var (
		graph     = newGraph(r.task.Steps).after(r.restored)
		results   = make(chan stepEnd)
		workers   sync.WaitGroup
		running   int
		jobResult = exitResult{status: fsm.Passed}
		reached   = r.restored // steps that were restored, started or skipped before the job was stopped
	)
	cleanupCtx, release := r.cleanupContext(ctx)
	defer release()
	defer workers.Wait()
	for {
		var start, skip []int
		if ctx.Err() == nil {
			start, skip = graph.next()
			reached += len(start) + len(skip)
		} else if reached > 0 && cleanupCtx.Err() == nil {
			start = graph.nextCleanup(context.Cause(ctx))
		}
		for _, i := range skip {
			r.skipStep(i)
		}
		for _, i := range start {
			if plugin := r.task.Steps[i].Plugin; plugin != nil && (!passed(jobResult) || ctx.Err() != nil) {
				plugin.Failed = true
			}
			failed := graph.dependencyFailed(i)
			workers.Go(func() { results <- stepEnd{i, r.runInContext(ctx, cleanupCtx, i, failed)} })
		}
		if running += len(start); running == 0 {
			break
		}
		e := <-results
		running--
		graph.end(e.step, !passed(e.result) && !e.result.allowed)
		jobResult = r.addResult(ctx, jobResult, e)
		if r.task.Steps[e.step].Checkpoint && passed(jobResult) && ctx.Err() == nil {
			r.saveCheckpoint(ctx, e.step)
		}
	}
	if passed(jobResult) && reached < len(r.task.Steps) {
		return stoppedResult(ctx)
	}
	return jobResult
}

// runInContext runs step i in the context that stepContext selects, unless its condition is false. failed says whether
// a step that it waits for has failed.
func (r *run) runInContext(ctx, cleanupCtx context.Context, i int, failed bool) exitResult {
	step := r.withRuntime(ctx, i, failed)
	if step == nil {
		r.log.Printf("step %s skipped: its condition is false: %s", r.label(i), display.Line(r.task.Steps[i].Runtime.If, maxCondition))
		r.recordResult(i, r.newResult(i))
		return exitResult{status: fsm.Passed}
	}
	stepCtx, release := stepContext(ctx, cleanupCtx, step)
	defer release()
	return r.runStep(stepCtx, i, step)
}

// addResult returns the job's result after a step has ended. It names only the first failure; later ones are logged.
func (r *run) addResult(ctx context.Context, job exitResult, e stepEnd) exitResult {
	failed := !passed(e.result) && !e.result.allowed
	isCleanup := ctx.Err() != nil && runsAfter(&r.task.Steps[e.step], context.Cause(ctx))
	switch {
	case isCleanup && passed(job): // a cleanup step cannot make a stopped job pass, or change the cause
		job = stoppedResult(ctx)
	case failed && passed(job):
		return e.result
	}
	if failed && (ctx.Err() == nil || isCleanup) {
		r.log.Printf("%s", e.result.message)
	}
	return job
}
