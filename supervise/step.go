package supervise

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// room is where a step runs: this container, or a satellite.
type stepRunner interface {
	// try runs the step's commands once.
	runOnce(ctx context.Context, i int, step *Step, secrets []string) exitResult
	// leave says that no try comes any more.
	close()
}

// here runs a step in this container, or on this machine.
type localStepRunner struct {
	r   *run
	out *output
}

func (h localStepRunner) runOnce(ctx context.Context, i int, step *Step, secrets []string) exitResult {
	return h.r.host.runOnce(ctx, i, step, secrets, h.out)
}

// leave goes on with what others still print, until the job has ended.
func (h localStepRunner) close() {
	if !h.out.finish() {
		h.r.copyInBackground(h.out)
	}
}

// room opens the one in which the step runs.
func (r *run) stepRunner(i int) (stepRunner, error) {
	if r.task.Steps[i].Satellite != "" {
		return r.stepContainers.runner(i)
	}
	out, err := openOutput(r.log.Stream(i))
	if err != nil {
		return nil, err
	}
	return localStepRunner{r, out}, nil
}

// step runs a step to its end, and notes what became of it.
func (r *run) runStep(ctx context.Context, i int) exitResult {
	step := &r.task.Steps[i]
	res, tries := r.awaitStart(ctx, i), 0
	result := r.newResult(i)
	result.StartedAt = time.Now().UTC()
	if passed(res) {
		r.announce(i)
		r.markRunning(i, result.StartedAt)
		if err := r.journal.Append(Record{Kind: RecordStart, Step: i}); err != nil {
			res = internalError("%v", err) // nobody would know that it ran, and it might run again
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
	// Nothing goes on when the job's own time is up.
	res.allowed = step.AllowFailure && !passed(res) && ctx.Err() == nil
	if result.Allowed = res.allowed; res.allowed {
		r.log.Printf("%s; it may fail", res.message)
	}
	r.recordResult(i, result)
	return res
}

// turn returns when the step may go on: its ending is one of Passed then.
func (r *run) awaitStart(ctx context.Context, i int) exitResult {
	if m := r.task.Steps[i].Missing; m != nil { // nobody is to approve what can't run
		return exitResult{status: fsm.Errored, cause: m.Cause, message: m.Message}
	}
	return r.awaitApproval(ctx, i)
}

// tries runs a step until it passes or is not to be tried again.
func (r *run) runWithRetries(ctx context.Context, i int, step *Step) (res exitResult, tries int) {
	runner, err := r.stepRunner(i)
	if err != nil {
		return internalError("%v", err), 0
	}
	defer runner.close()
	defer r.lendWorkspace(i)()
	secrets := r.secretEnv(step)
	var used usage
	for {
		tries++
		res = runner.runOnce(ctx, i, step, secrets)
		used.add(res.usage)
		res.usage = used
		if ctx.Err() != nil || !shouldRetry(step.Retry, res, tries) {
			return res, tries
		}
		delay := retryDelay(step.Retry, tries)
		r.log.Printf("%s; trying again (%d of %d) in %s", r.describe(i, res), tries+1, step.Retry.Max+1, delay)
		if !sleep(ctx, delay) {
			last := stoppedResult(ctx)
			last.usage = used
			return last, tries
		}
	}
}

// secrets are the entries of the environment that the step asks for.
func (r *run) secretEnv(step *Step) []string {
	var list []string
	for _, name := range step.Secrets {
		if value, ok := r.task.SecretValues[name]; ok {
			list = append(list, name+"="+value)
			continue
		}
		r.log.Printf("step %s: there is no secret %s for this job", step.Name, name)
	}
	return list
}

// leaveOut notes that a step doesn't run.
func (r *run) skipStep(i int) {
	step := &r.task.Steps[i]
	if step.Skip != "" {
		r.log.Printf("step %s is left out: %s", r.label(i), step.Skip)
	}
	r.recordResult(i, r.newResult(i))
}

// note keeps a step's result. The journal's end record says it again: a failure
// to write shows there.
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

// leads notes which process leads a step's session.
func (r *run) setPid(i, pid int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, ok := r.running[i]; ok {
		at.Pid = pid
		r.running[i] = at
	}
}

// started has the journal tell of a step's process.
func (r *run) recordProcess(i, pid int) {
	r.setPid(i, pid)
	if self, ok := readProc(pid); ok {
		record := Record{Kind: RecordProcess, Step: i, Pid: pid, Start: self.Start}
		if !r.host.inContainer() { // a container's numbers mean nothing outside of it
			record.Boot = bootID()
		}
		_ = r.journal.Append(record)
	}
}
