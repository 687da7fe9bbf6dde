package supervise

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// stepRunner runs one step, either locally or in a step container.
type stepRunner interface {
	// runOnce runs the step's commands once.
	runOnce(ctx context.Context, i int, step *Step, secrets []string) exitResult
	// close is called after the last try.
	close()
}

// localStepRunner runs a step in this container or on this host.
type localStepRunner struct {
	run *run
	out *output
}

func (l localStepRunner) runOnce(ctx context.Context, i int, step *Step, secrets []string) exitResult {
	return l.run.host.runOnce(ctx, i, step, secrets, l.out)
}

// close keeps reading the output of the step's background processes, if any, until the job ends.
func (l localStepRunner) close() {
	if !l.out.finish() {
		l.run.copyInBackground(l.out)
	}
}

// stepRunner returns the runner for step i.
func (r *run) stepRunner(i int) (stepRunner, error) {
	if r.task.Steps[i].Runtime.Source() != "" {
		return r.newRuntimeStepRunner(i)
	}
	if r.task.Steps[i].Satellite != "" {
		return r.stepContainers.runner(i)
	}
	out, err := openOutput(r.stepLog(i))
	if err != nil {
		return nil, err
	}
	return localStepRunner{r, out}, nil
}

// runStep runs step i to completion and records its result.
func (r *run) runStep(ctx context.Context, i int, step *Step) exitResult {
	res, tries := r.awaitStart(ctx, i, step), 0
	result := r.newResult(i)
	result.StartedAt = time.Now().UTC()
	if passed(res) {
		r.logStepStart(i)
		r.markRunning(i, result.StartedAt)
		if err := r.journal.Append(Record{Kind: RecordStart, Step: i}); err != nil {
			res = internalError("%v", err) // without the record, the step could run twice after a crash
		} else {
			res, tries = r.runWithRetries(ctx, i, step)
		}
		r.markFinished(i)
	}
	if res.message != "" {
		res.message = r.describe(i, res)
	}
	result.Status, result.Cause, result.ExitCode, result.EndedAt = res.status, res.cause, res.exitCode, time.Now().UTC()
	result.CPUTime, result.PeakMemory = res.usage.cpu, res.usage.peak
	if tries > 1 {
		result.Tries = tries
	}
	// allow_failure does not apply if the job itself timed out or was stopped.
	res.allowed = step.AllowFailure && !passed(res) && ctx.Err() == nil
	if result.Allowed = res.allowed; res.allowed {
		r.log.Printf("%s; continuing because of allow_failure", res.message)
	}
	r.recordResult(i, result)
	return res
}

// awaitStart blocks until step i may start, and then returns Passed. Any other result ends the step.
func (r *run) awaitStart(ctx context.Context, i int, step *Step) exitResult {
	if m := step.Missing; m != nil { // do not ask for approval of a step that cannot run
		return exitResult{status: fsm.Errored, cause: m.Cause, message: m.Message}
	}
	return r.awaitApproval(ctx, i)
}

// runWithRetries runs a step until it passes or its retry policy gives up.
func (r *run) runWithRetries(ctx context.Context, i int, step *Step) (res exitResult, tries int) {
	runner, err := r.stepRunner(i)
	if err != nil {
		return internalError("%v", err), 0
	}
	defer runner.close()
	defer r.acquireWorkspace(i)()
	secrets := r.secretEnv(step)
	var used usage
	for {
		tries++
		res = r.checkAddedMasks(i, r.runWithTokens(ctx, runner, i, step, secrets))
		used.add(res.usage)
		res.usage = used
		if ctx.Err() != nil || !shouldRetry(step.Retry, res, tries) {
			return res, tries
		}
		delay := retryDelay(step.Retry, tries)
		r.log.Printf("%s; retrying (try %d of %d) in %s", r.describe(i, res), tries+1, step.Retry.Max+1, delay)
		if !backoff.Sleep(ctx, delay) {
			last := stoppedResult(ctx)
			last.usage = used
			return last, tries
		}
	}
}

// secretEnv returns the environment entries for the secrets that the step names.
func (r *run) secretEnv(step *Step) []string {
	env, missing := step.secretEnv(r.task.SecretValues)
	for _, name := range missing {
		r.log.Printf("step %s: secret %s is not available to this job", step.Name, name)
	}
	return env
}

// skipStep records that step i does not run.
func (r *run) skipStep(i int) {
	step := &r.task.Steps[i]
	if step.Skip != "" {
		r.log.Printf("step %s skipped: %s", r.label(i), step.Skip)
	}
	r.recordResult(i, r.newResult(i))
}

// recordResult stores a step's result. It ignores journal errors: the end record repeats the result, and a failure
// to write that record is reported.
func (r *run) recordResult(i int, result fsm.StepResult) {
	r.mu.Lock()
	r.results[i] = result
	r.mu.Unlock()
	_ = r.journal.Append(Record{Kind: RecordStep, Step: i, Result: &result})
}

func (r *run) markRunning(i int, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running[i] = RunningStep{Step: i, Name: r.task.Steps[i].Name, Since: at}
}

func (r *run) markFinished(i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, i)
}

// setPid records the PID of a running step's session leader.
func (r *run) setPid(i, pid int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if step, ok := r.running[i]; ok {
		step.Pid = pid
		r.running[i] = step
	}
}

// recordProcess writes a step's session leader to the journal.
func (r *run) recordProcess(i, pid int) {
	r.setPid(i, pid)
	if proc, ok := readProc(pid); ok {
		record := Record{Kind: RecordProcess, Step: i, Pid: pid, Start: proc.Start}
		if !r.host.inContainer() { // a container's PIDs are meaningless on the host
			record.Boot = bootID()
		}
		_ = r.journal.Append(record)
	}
}
