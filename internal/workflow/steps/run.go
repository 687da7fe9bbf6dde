package steps

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/commands"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// Outcome is the end of a job.
type Outcome struct {
	Result
	Outputs        map[string]string // they contain no secret
	EnvironmentURL string
}

// runner is the state of a running job.
type runner struct {
	Config
	job *Job
	// jobCtx ends when the job is canceled or has timed out.
	jobCtx   context.Context
	commands *commands.Job

	contexts expr.Value        // those that all steps share
	baseEnv  map[string]string // Config.Env, and the defaults
	defaults expr.Value        // defaults.run
	actions  map[string]*workflow.Action
	declared int // the number of steps in all lists

	root   *list
	env    expr.Value // the job's variables, and those from GITHUB_ENV
	path   []string   // from GITHUB_PATH, newest first
	posts  []*step    // the job's own steps that have a post step, in the order in which they started
	total  int        // the job's own steps that are known so far
	result Result     // the first failure
	// unstarted is true until a step has ended. It is false in a Session, which does not see all steps.
	unstarted bool
	// endedEarly is the reason why an essential action could not run, once the job has reached one.
	endedEarly string

	exported       map[string]string // the variables from GITHUB_ENV; nil except for a Single
	usedContainers *sync.Map         // the names of those in which a Docker action has run

	log commands.Log // for messages in the current step; nil until there is one
	// nestedFailure is set once a part of the current step has failed it.
	nestedFailure bool
}

// stage is one of the three times at which a step can run.
type stage uint8

const (
	mainStage stage = iota
	preStage
	postStage
)

// Run runs the steps of a job: the pre steps, the main steps, and then the post steps in reverse. If ctx ends, the job
// counts as canceled.
func Run(ctx context.Context, job *Job, cfg Config) Outcome {
	r := &runner{Config: cfg, job: job, jobCtx: ctx, result: success, actions: make(map[string]*workflow.Action)}
	r.unstarted = true
	if err := r.setUp(); err != nil {
		return Outcome{Result: failure(job.Program.File + ": " + err.Error())}
	}
	pres := r.findPreSteps(r.root)
	r.total = len(pres) + len(r.root.steps)
	if most := r.total + countActions(r.root.steps); most > r.MaxSteps {
		return Outcome{Result: failure(fmt.Sprintf("the job can have %d steps with its pre and post steps, and the limit "+
			"is %d; split the job", most, r.MaxSteps))}
	}
	if ctx.Err() != nil { // there is nothing to clean up
		return Outcome{Result: r.Host.Stopped(ctx)}
	}
	for _, s := range pres {
		r.runOwnStep(s, preStage)
	}
	for _, s := range r.root.steps {
		r.runOwnStep(s, mainStage)
	}
	for _, s := range slices.Backward(r.posts) {
		r.runOwnStep(s, postStage)
	}
	return r.finish()
}

func countActions(steps []*step) (n int) {
	for _, s := range steps {
		if s.Uses != "" {
			n++
		}
	}
	return n
}

// runOwnStep runs or skips a step of the job itself, and records and returns its result.
func (r *runner) runOwnStep(s *step, at stage) Result {
	c := r.prepare(s, at)
	if !c.runs || r.Host.Aborted() {
		r.Host.Skip(c.title, r.total, c.skipReason())
		c.record(skipped)
		r.addResult(success)
		return skipped
	}
	res := r.Host.Begin(c.title, r.total)
	r.nestedFailure = false
	if !res.Failed() {
		res = r.execute(r.Cleanup, c)
	}
	r.closeLog()
	if !r.result.Failed() && r.jobCtx.Err() != nil && !res.canceled { // a later step does not change the cause
		r.result = r.Host.Stopped(r.jobCtx)
	}
	r.Host.End(res)
	r.addResult(res)
	return res
}

func (r *runner) closeLog() {
	if r.log != nil {
		r.log.Close()
		r.log = nil
	}
}

func (r *runner) addResult(res Result) {
	switch {
	case r.result.Failed():
	case res.Failed():
		r.result = res
	case r.jobCtx.Err() != nil:
		r.result = r.Host.Stopped(r.jobCtx)
	}
}

// jobStatus returns job.status.
func (r *runner) jobStatus() string {
	switch {
	case r.jobCtx.Err() != nil:
		return statusCancelled
	case r.result.Failed():
		return statusFailure
	}
	return statusSuccess
}

// registerPost schedules the post step of s, and thereby of the composite actions that contain it.
func (r *runner) registerPost(s *step) {
	for ; s != nil && !s.hasPost; s = s.list.owner {
		s.hasPost = true
		if s.list == r.root {
			r.posts = append(r.posts, s)
			r.total++
		}
	}
}
