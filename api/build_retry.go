package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Retry holds the options for retrying a build.
type Retry struct {
	Inputs map[string]string `json:"inputs,omitzero" doc:"Inputs that replace those of the original build; {} means none. If absent, the original inputs are used"`
	Failed bool              `json:"failed,omitempty" doc:"Rerun only the jobs that did not pass. The new build reuses the plan, the passed jobs and their artifacts. Cannot be combined with inputs"`

	Workflow string `json:"workflow,omitempty" minLength:"1" maxLength:"1000" doc:"Path, file name or name of the only workflow to run again. The results of the other jobs are reused. Cannot be combined with inputs"`
	Debug    bool   `json:"debug,omitempty" doc:"Turn on debug logging in the workflows that run again"`

	Rollback bool `json:"rollback,omitempty" doc:"Allow the jobs to deploy an older commit than the current one"`
}

func (h *buildHandler) retryBuild(ctx context.Context, in *struct {
	Idempotency
	ID   fsm.BuildID `path:"id"`
	Body *Retry
},
) (*buildOutput, error) {
	state := stateOf(ctx)
	b, ok := state.Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}

	key := buildKey(ctx, h.state, in.Idempotency)
	if in.Body != nil && (in.Body.Failed || in.Body.Workflow != "") {
		var p *Problem
		if state, b, p = latestResults(ctx, b, key); p != nil {
			return nil, p
		}
	}

	retry := retryOf(b, key)
	if in.Body != nil {
		if p := in.Body.applyTo(&retry, state, b); p != nil {
			return nil, p
		}
	}

	out, err := h.addBuild(ctx, retry)
	if p, ok := errors.AsType[*Problem](err); ok && b.ID != in.ID {
		p.Detail = fmt.Sprintf("build %d has already retried build %d; %s", b.ID, in.ID, p.Detail)
	}
	return out, err
}

// applyTo adds the options to c, which retries b.
func (o *Retry) applyTo(c *fsm.AddBuild, s *fsm.State, b *fsm.Build) *Problem {
	c.Failed = o.Failed
	c.Rollback = o.Rollback
	c.Debug = o.Debug

	isPlanned := b.Jobs > 1
	if o.Debug && isPlanned && !slices.ContainsFunc(slices.Collect(s.Jobs(b.ID)), isWorkflowJob) {
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"debug: it applies to workflows, and build %d has none; omit it", b.ID)
	}

	if p := checkHasReusedJobs(b); p != nil && (o.Failed || o.Workflow != "") {
		return p
	}

	if o.Workflow != "" {
		run, p := findRun(b, o.Workflow)
		if p != nil {
			return p
		}
		c.RetryRun = run.File
	}

	if o.Inputs != nil {
		err := checkInputs(o.Inputs)
		if o.Failed || o.Workflow != "" {
			err = errors.New("inputs: cannot be changed when rerunning only some jobs: omit them, or retry the whole build")
		}
		if err != nil {
			return problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
		}
		c.Inputs = o.Inputs
	}
	return nil
}

// checkHasReusedJobs rejects a partial retry of b, if b is a partial retry whose new plan has not passed. b then lacks
// the results that it was to reuse, so those jobs would run again.
func checkHasReusedJobs(b *fsm.Build) *Problem {
	if !b.Replans || b.Jobs > 1 {
		return nil
	}
	return problem(http.StatusConflict, CodeConflict,
		"build %d has no jobs, because its plan has not passed: repeat the retry of build %d instead", b.ID, b.RetryOf)
}

// retryOf returns the command that retries all jobs of b.
func retryOf(b *fsm.Build, key string) fsm.AddBuild {
	commit := b.Commit
	commit.ReceivedAt = time.Time{} // no webhook triggered the retry
	return fsm.AddBuild{Key: key, Commit: commit, RetryOf: b.ID, Inputs: b.Inputs}
}
