package supervise

// This file gives a job of narwhal.yml its actions and expressions. The graph still orders the steps, and package steps
// evaluates and runs the parts that a workflow also has.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/pipeline"
)

// runtimeSteps is the state of a job with Task.Runtime. Only the goroutine of a step uses that step's elements.
type runtimeSteps struct {
	*steps.Session
	host    *workflowHost   // for the post steps; each other step has a copy
	views   []steps.View    // by step; Env is set for each try
	singles []*steps.Single // by step; nil unless it has "uses" or "run" and has started
}

// runWithRuntime is runSteps for a task with Runtime. It adds the post steps and the job's outputs.
func (r *run) runWithRuntime(ctx context.Context) exitResult {
	n := len(r.task.Steps)
	actions := len(slices.DeleteFunc(slices.Clone(r.task.Steps), func(s Step) bool { return s.Runtime.Source() == "" }))
	if most := n + actions; most > maxSteps {
		return configError("the job can have %d steps with its post steps, and the limit is %d; split the job", most, maxSteps)
	}
	needsHooks := actions > 0 || len(r.task.Runtime.Ports) > 0
	return r.withWorkflowHost(ctx, needsHooks, func(host *workflowHost, cfg steps.Config) exitResult {
		host.first = n
		session, err := steps.NewSession(ctx, r.task.Runtime, cfg, r.task.Env)
		if err != nil {
			return configError("%v", err)
		}
		r.runtime = &runtimeSteps{Session: session, host: host, views: make([]steps.View, n), singles: make([]*steps.Single, n)}
		return r.addJobOutputs(r.runPostSteps(r.runSteps(ctx)))
	})
}

// withRuntime returns step i as it runs now: with the values of its expressions, and without Cleanup unless its condition
// would still hold after a stop. It returns nil if the condition is false. failed says whether a step that it waits for has
// failed.
func (r *run) withRuntime(ctx context.Context, i int, failed bool) *Step {
	step, rt := r.task.Steps[i], r.runtime
	if rt == nil {
		return &step
	}
	view := steps.View{Steps: r.stepsContext(awaitedBy(r.task.Steps, i)), Failed: failed, Stopped: ctx.Err() != nil}
	rt.views[i] = view
	if step.Runtime == nil {
		return &step
	}
	secrets, _ := step.secretEnv(r.task.SecretValues) // the step logs the missing ones
	view.Env = slices.Concat(r.task.Env, r.inheritedEnv(i), step.Env, secrets)
	own, envErr := rt.Variables(view, step.Runtime)
	view.Env, step.Env = append(view.Env, own...), slices.Concat(step.Env, own)
	holds, err := rt.Holds(view, step.Runtime)
	if err == nil && !holds { // the variables of a skipped step often read values that do not exist
		return nil
	}
	if err = cmp.Or(err, envErr); err != nil {
		step.Missing = &Missing{Cause: fsm.CauseConfig, Message: err.Error()}
	}
	view.Stopped = true
	if holds, _ := rt.Holds(view, step.Runtime); !holds {
		step.Cleanup = pipeline.Cleanup{}
	}
	return &step
}

// inheritedEnv returns the variables that step i gets in addition to Task.Env and its own: those of the job that have an
// expression, and those from earlier steps.
func (r *run) inheritedEnv(i int) []string {
	if r.runtime == nil {
		return r.values.exportedTo(i)
	}
	return slices.Concat(r.runtime.Env, r.values.exportedTo(i))
}

// withToolPath returns env with the directories that actions have added to PATH before step i. Another image does not
// have their tools.
func (r *run) withToolPath(i int, env []string) []string {
	step := &r.task.Steps[i]
	if r.runtime == nil || step.Satellite != "" && step.User == "" {
		return env
	}
	return r.values.withPath(env, r.host.env, awaitedBy(r.task.Steps, i))
}

// stepsContext returns the steps context with the selected steps, which must have ended.
func (r *run) stepsContext(selected func(i int) bool) expr.Value {
	var fields []expr.Field
	for i := range r.task.Steps {
		if s := r.task.Steps[i].Runtime; s != nil && s.ID != "" && selected(i) {
			r.mu.Lock()
			result := r.results[i]
			r.mu.Unlock()
			fields = append(fields, expr.Field{Key: s.ID, Value: steps.Describe(result, r.values.stepOutputs(i))})
		}
	}
	return expr.Map(fields...)
}

// runtimeStepRunner runs a step that has "uses" or "run".
type runtimeStepRunner struct {
	run    *run
	host   *workflowHost
	single *steps.Single
}

func (r *run) newRuntimeStepRunner(i int) (stepRunner, error) {
	step, host := &r.task.Steps[i], *r.runtime.host
	host.first = i
	declared := *step.Runtime
	if declared.Workdir == "" {
		declared.Workdir = expr.Escape(step.Workdir)
	}
	single, err := r.runtime.Prepare(&declared, cmp.Or(r.title(i), step.Name), &host)
	r.runtime.singles[i] = single
	return runtimeStepRunner{r, &host, single}, err
}

func (s runtimeStepRunner) runOnce(ctx context.Context, i int, step *Step, secrets []string) exitResult {
	ctx, cancel := withTimeout(ctx, step.Timeout, errStepTimeout)
	defer cancel()
	view := &s.run.runtime.views[i]
	view.Env, s.host.used = slices.Concat(s.run.task.Env, step.Env, secrets), usage{}
	res, effects := s.single.Run(ctx, *view)
	return exitResult{
		status: res.Status, cause: res.Cause, exitCode: res.ExitCode, message: res.Message, usage: s.host.used, effects: effects,
	}
}

func (runtimeStepRunner) close() {}

// runPostSteps runs the post steps of the actions that have started, last step first. job is the job's result so far.
func (r *run) runPostSteps(job exitResult) exitResult {
	rt, total := r.runtime, len(r.task.Steps)
	hasPost := func(single *steps.Single) bool { return single != nil && single.HasPost() }
	for _, single := range rt.singles {
		if hasPost(single) {
			total++
		}
	}
	for i, single := range slices.Backward(rt.singles) {
		if !hasPost(single) {
			continue
		}
		view := r.finalView(job)
		view.Env = slices.Concat(view.Env, rt.views[i].Env) // the variables of its main step override later ones
		release := r.acquireWorkspace(i)
		res := single.RunPost(rt.host.cleanupCtx, view, rt.host, total, r.task.Steps[i].AllowFailure)
		release()
		if res.Failed() && passed(job) {
			job = exitResult{status: res.Status, cause: res.Cause, exitCode: res.ExitCode, message: res.Message}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results = append(r.results, rt.host.results...)
	return job
}

// finalView returns the view of the job after its last step.
func (r *run) finalView(job exitResult) steps.View {
	all := func(int) bool { return true }
	env := slices.Concat(r.task.Env, r.runtime.Env, r.values.exported(all))
	return steps.View{Env: r.values.withPath(env, r.host.env, all), Steps: r.stepsContext(all), Failed: !passed(job)}
}

// addJobOutputs evaluates the job's "outputs", whatever its result is. An error fails a job that has passed.
func (r *run) addJobOutputs(job exitResult) exitResult {
	outputs, err := r.runtime.Outputs(r.finalView(job))
	if err == nil {
		err = r.values.addOutputs(outputs)
	}
	switch {
	case err == nil:
	case passed(job):
		return configError("%v", err)
	default:
		r.warnf("%v", err)
	}
	return job
}

// addOutputs adds outputs without secrets to those of the steps, unless they would then exceed a limit.
func (v *jobValues) addOutputs(outputs map[string]string) error {
	all := make(map[string]string)
	v.mu.Lock()
	maps.Copy(all, v.outputs())
	v.mu.Unlock()
	maps.Copy(all, outputs)
	if err := pipeline.CheckOutputs(all); err != nil {
		return fmt.Errorf("outputs: %w", err)
	}
	v.setWorkflowOutputs(outputs, "")
	return nil
}

// stepOutputs returns the outputs of step i for expressions.
func (v *jobValues) stepOutputs(i int) map[string]string {
	v.mu.Lock()
	defer v.mu.Unlock()
	all := make(map[string]string)
	maps.Copy(all, v.steps[i].outputs)
	maps.Copy(all, v.steps[i].ownOutputs)
	return all
}

// withPath returns env with the directories of the selected steps at the start of PATH. env overrides base.
func (v *jobValues) withPath(env, base []string, selected func(i int) bool) []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	var dirs []string
	for i := range slices.Backward(v.task.Steps) {
		if selected(i) {
			dirs = append(dirs, v.steps[i].path...)
		}
	}
	if len(dirs) == 0 {
		return env
	}
	path := strings.Join(append(dirs, lookupEnv(slices.Concat(base, env), "PATH")), ":")
	return append(slices.Clip(env), "PATH="+strings.TrimSuffix(path, ":"))
}
