package steps

// This file runs the steps of narwhal.yml that have "uses" or "run", and evaluates the expressions of its other steps.
// The supervisor orders these steps, so each gets a runner of its own, and several can run at the same time.

import (
	"context"
	"maps"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Session holds the state that the steps of a job of narwhal.yml share. It is safe for concurrent use.
type Session struct {
	base runner // it is only copied
	// Env holds the values of the job's variables that have an expression, as KEY=VALUE.
	Env []string
}

// View holds the values of a job that a step can read.
type View struct {
	Env    []string   // the env context, as KEY=VALUE; later entries win
	Steps  expr.Value // the steps context
	Failed bool       // a step that it waits for has failed
	// Stopped is true if the job is canceled or has timed out.
	Stopped bool
}

// NewSession evaluates the job's variables. env has the others. If ctx ends, the job counts as canceled.
func NewSession(ctx context.Context, job *Job, cfg Config, env []string) (*Session, error) {
	s := &Session{base: runner{Config: cfg, job: job, jobCtx: ctx, result: success}}
	if err := s.base.setUpContexts(); err != nil {
		return nil, err
	}
	if err := s.base.writeEvent(); err != nil { // before steps that run in parallel can see a part of the file
		return nil, err
	}
	for _, layer := range job.Program.Env {
		values, err := s.variables(View{Env: slices.Concat(env, s.Env)}, layer)
		if err != nil {
			return nil, err
		}
		s.Env = append(s.Env, values...)
	}
	return s, nil
}

// newRunner returns a runner without steps.
func (s *Session) newRunner(v View) *runner {
	r := s.base
	r.actions, r.root = make(map[string]*workflow.Action), &list{env: expr.ExactMap()}
	r.see(v)
	return &r
}

// see replaces the runner's variables, steps context and status.
func (r *runner) see(v View) {
	env := make(map[string]string)
	setEntries(env, v.Env)
	r.env, r.root.results, r.result = expr.ExactStrings(env), expr.Map().Merge(v.Steps), success
	if v.Failed {
		r.result = failure("")
	}
}

func (s *Session) scope(v View) expr.Scope {
	r := s.newRunner(v)
	ctx, stop := context.WithCancel(context.WithoutCancel(r.jobCtx))
	defer stop()
	if v.Stopped {
		stop()
	}
	r.jobCtx = ctx
	return r.scope(r.root)
}

func (s *Session) variables(v View, mapping expr.Value) ([]string, error) {
	values, err := expandStrings(s.scope(v), mapping, "env")
	if err != nil {
		return nil, err
	}
	env := make(map[string]string)
	for name, value := range values.Fields() {
		env[name] = value.String()
	}
	return entries(env)
}

// Variables evaluates a step's variables, and returns them as KEY=VALUE.
func (s *Session) Variables(v View, step *jobspec.Step) ([]string, error) {
	return s.variables(v, expr.ExactStrings(step.Env))
}

// Holds evaluates a step's condition.
func (s *Session) Holds(v View, step *jobspec.Step) (bool, error) {
	condition, err := expr.ParseCondition(step.If, nil)
	if err != nil {
		return false, inKey("if", err)
	}
	truth, err := s.scope(v).Decide(condition, nil)
	return truth == expr.True, inKey("if", err)
}

// Outputs evaluates the job's outputs. They contain no secret.
func (s *Session) Outputs(v View) (map[string]string, error) { return s.newRunner(v).jobOutputs() }

// Single is a step with "uses" or "run". It keeps its state between its tries, and until its post step.
type Single struct {
	runner *runner
	step   *step
	title  string
}

// Effects holds the values that a step passes on.
type Effects struct {
	Outputs, Env map[string]string
	Path         []string // newest first
}

// Prepare returns a step that has not run. The caller has checked its condition. title names its post step.
func (s *Session) Prepare(declared *jobspec.Step, title string, host Host) (*Single, error) {
	r, own := s.newRunner(View{}), workflow.PipelineStep(declared)
	own.If, r.Host = "always()", host
	root, err := r.newList(nil, declared.File, []workflow.Step{own})
	if err != nil {
		return nil, err
	}
	r.root = root
	r.findPreSteps(root)
	return &Single{r, root.steps[0], title}, nil
}

// Run runs the step once, after its pre step if it has one. The host's Begin, End and Skip are not called.
func (s *Single) Run(ctx context.Context, v View) (Result, Effects) {
	r := s.runner
	r.see(v)
	r.exported, r.path, r.nestedFailure = make(map[string]string), nil, false
	defer r.closeLog()
	res, outputs := success, map[string]string(nil)
	if s.step.hasPre {
		if c := r.prepare(s.step, preStage); c.runs {
			res = r.execute(ctx, c)
		}
	}
	if !res.Failed() {
		c := r.prepare(s.step, mainStage)
		res, outputs = r.execute(ctx, c), c.outputs
	}
	return res, Effects{Outputs: outputs, Env: maps.Clone(r.exported), Path: r.path}
}

// HasPost reports whether Run has registered a post step.
func (s *Single) HasPost() bool { return s.step.hasPost }

// RunPost runs or skips the post step, which the host records as one of total steps. ctx outlasts a cancellation of the
// job.
func (s *Single) RunPost(ctx context.Context, v View, host Host, total int, allowFailure bool) Result {
	r := s.runner
	r.see(v)
	r.Host, r.Cleanup, r.total, r.path = host, ctx, total, nil
	s.step.title, s.step.ContinueOnError = s.title, expr.Boolean(allowFailure)
	return r.runOwnStep(s.step, postStage)
}

// Describe returns the member of the steps context for a step that has ended.
func Describe(s fsm.StepResult, outputs map[string]string) expr.Value {
	v := Result{Status: s.Status, Allowed: s.Allowed, canceled: s.Status == fsm.Canceled}.describe(outputs)
	if s.Status == fsm.Skipped {
		return v
	}
	return v.With("exit_code", expr.Num(float64(s.ExitCode)))
}
