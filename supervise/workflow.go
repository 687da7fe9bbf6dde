package supervise

// This file runs the job of a workflow. Package steps decides what runs, and workflowHost records it.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/workflow/commands"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/joblog/mask"
	"github.com/codepr/narwhal/pipeline"
)

// workflowHost implements steps.Host. A step's index is its position in the order in which the steps are reached, so
// pre and post steps have their own.
type workflowHost struct {
	run *run
	// jobCtx ends when the job is stopped for any reason, and cleanupCtx when no step may continue.
	jobCtx, cleanupCtx context.Context

	first   int              // the index of the first step that the host records
	results []fsm.StepResult // of the steps that have ended
	current fsm.StepResult
	used    usage // by the current step

	filesDir  string
	processes int // the number that have started
}

var _ steps.Host = (*workflowHost)(nil)

// workflowStep describes the steps of a workflow to runsAfter. Their conditions decide which of them run.
var workflowStep = &Step{Cleanup: pipeline.Cleanup{Canceled: true, Timeout: true}}

// runWorkflow is runSteps for a task with Workflow.
func (r *run) runWorkflow(ctx context.Context) exitResult {
	return r.withWorkflowHost(ctx, true, func(host *workflowHost, cfg steps.Config) exitResult {
		o := steps.Run(ctx, r.task.Workflow, cfg)
		if host.results != nil {
			r.results = host.results
		}
		r.values.setWorkflowOutputs(o.Outputs, o.EnvironmentURL)
		return exitResult{status: o.Status, cause: o.Cause, exitCode: o.ExitCode, message: o.Message}
	})
}

// withWorkflowHost sets up the step runtime, calls fn, and stops the runtime. Only actions, scripts and published ports
// need the hooks.
func (r *run) withWorkflowHost(
	ctx context.Context, needsHooks bool, fn func(*workflowHost, steps.Config) exitResult,
) exitResult {
	filesDir, err := r.valueFilesDir()
	if err != nil {
		return internalError("%v", err)
	}
	var hooks steps.Hooks
	if needsHooks {
		var stopHooks func()
		hooks, stopHooks, err = r.startWorkflowHooks(ctx)
		defer stopHooks()
	}
	switch {
	case ctx.Err() != nil:
		return stoppedResult(ctx)
	case err != nil:
		return internalError("%v", err)
	}
	limit, releaseLimit := r.cleanupContext(ctx)
	defer releaseLimit()
	cleanupCtx, release := stepContext(ctx, limit, workflowStep)
	defer release()
	stopTools, err := r.tools.start(cleanupCtx)
	if err != nil {
		return internalError("%v", err)
	}
	defer stopTools()
	host := &workflowHost{run: r, jobCtx: ctx, cleanupCtx: cleanupCtx, filesDir: filesDir}
	return fn(host, steps.Config{
		Host: host, Hooks: hooks, Workspace: r.task.Dir, Where: r.task.where(),
		Env: slices.Concat(r.host.env, r.tokenServerEnv), RenewToken: r.renewForgeToken,
		Secrets: r.task.SecretValues, Mask: r.mask, AddMask: r.addedMasks.Add, MaxSteps: maxSteps, Cleanup: cleanupCtx,
	})
}

func (h *workflowHost) index() int { return h.first + len(h.results) }

func (h *workflowHost) Begin(title string, total int) steps.Result {
	r, i := h.run, h.index()
	h.current, h.used = fsm.StepResult{Name: title, StartedAt: time.Now().UTC()}, usage{}
	r.log.Printf("%s", outline.StepHeading(title, i, total))
	r.mu.Lock()
	r.running[i] = RunningStep{Step: i, Name: title, Since: h.current.StartedAt}
	r.mu.Unlock()
	if err := r.journal.Append(Record{Kind: RecordStart, Step: i}); err != nil {
		return stepsResult(internalError("%v", err)) // without the record, the step could run twice after a crash
	}
	return steps.Result{Status: fsm.Passed}
}

func (h *workflowHost) End(res steps.Result) {
	h.run.markFinished(h.index())
	earlier := slices.ContainsFunc(h.results, func(s fsm.StepResult) bool {
		return s.Status != fsm.Passed && s.Status != fsm.Skipped && !s.Allowed
	})
	if res.Allowed {
		h.Logf("%s; continuing because of continue-on-error", res.Message)
	} else if res.Failed() && (earlier || h.jobCtx.Err() != nil) { // the job's result names only its first failure
		h.Logf("%s", res.Message)
	}
	result := h.current
	result.Status, result.Cause, result.ExitCode, result.Allowed = res.Status, res.Cause, res.ExitCode, res.Allowed
	result.EndedAt, result.CPUTime, result.PeakMemory = time.Now().UTC(), h.used.cpu, h.used.peak
	h.record(result)
}

func (h *workflowHost) Skip(title string, total int, condition string) {
	line := outline.StepHeading(title, h.index(), total) + outline.SkippedSuffix
	if condition != "" {
		line += ": its condition is false: " + condition
	}
	h.Logf("%s", line)
	h.record(fsm.StepResult{Name: title, Status: fsm.Skipped})
}

// record is like run.recordResult. It masks the name again, because the step may have added to the mask.
func (h *workflowHost) record(result fsm.StepResult) {
	result.Name = h.run.mask.String(result.Name)
	_ = h.run.journal.Append(Record{Kind: RecordStep, Step: h.index(), Result: &result})
	h.results = append(h.results, result)
}

func (h *workflowHost) Log() commands.Log { return h.run.log.Stream(h.index()) }

func (h *workflowHost) Logf(format string, args ...any) { h.run.log.Printf(format, args...) }

func (h *workflowHost) Warnf(format string, args ...any) { h.run.warnf(format, args...) }

func (h *workflowHost) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return withTimeout(ctx, d, errStepTimeout)
}

func (h *workflowHost) Stopped(ctx context.Context) steps.Result {
	return stepsResult(stoppedResult(ctx))
}

func (h *workflowHost) Aborted() bool {
	// cleanupCtx ends a moment after jobCtx if that has a cause which allows no cleanup.
	return h.cleanupCtx.Err() != nil || h.jobCtx.Err() != nil && !runsAfter(workflowStep, context.Cause(h.jobCtx))
}

func stepsResult(res exitResult) steps.Result {
	return steps.Result{Status: res.status, Cause: res.cause, ExitCode: res.exitCode, Message: res.message}
}

// addSummary adds the summary of a workflow's process to that of the job.
func (v *jobValues) addSummary(files valueFiles) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if summary := v.readSummary(files, stepSummaryVariable); summary != "" {
		v.steps, v.summary = append(v.steps, stepValues{summary: summary}), v.summary+len(summary)
	}
}

// setWorkflowOutputs sets the outputs of a workflow's job. They contain no secret, so any "***" in them is literal.
func (v *jobValues) setWorkflowOutputs(outputs map[string]string, environmentURL string) {
	literal := slices.DeleteFunc(slices.Collect(maps.Keys(outputs)), func(name string) bool {
		return !strings.Contains(outputs[name], mask.Stars)
	})
	v.mu.Lock()
	defer v.mu.Unlock()
	v.steps = append(v.steps, stepValues{outputs: outputs, literal: literal})
	v.environmentURL = environmentURL
}

func (h *workflowHost) files() valueFiles {
	return valueFiles(fmt.Sprintf("%s/process-%d-%d.", h.filesDir, h.first, h.processes+1))
}
