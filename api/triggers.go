package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Trigger describes the build that a job starts in another repository.
type Trigger struct {
	Repo  string      `json:"repo"`
	Ref   string      `json:"ref,omitempty" doc:"Branch or tag; absent for the default branch"`
	Wait  bool        `json:"wait,omitempty" doc:"True if the job gets the result of the build"`
	Build fsm.BuildID `json:"build,omitempty" doc:"The build, once the job has started it"`
}

// TriggeredBy identifies the job that started a build.
type TriggeredBy struct {
	Job  fsm.JobID `json:"job" example:"42.1"`
	Repo string    `json:"repo"`
}

func triggerView(j *fsm.Job) *Trigger {
	if !j.IsTrigger() {
		return nil
	}
	t := j.Spec.Trigger
	return &Trigger{Repo: t.Repo, Ref: t.Ref, Wait: t.Wait, Build: j.Downstream}
}

func triggeredByView(b *fsm.Build) *TriggeredBy {
	if b.DispatchedBy != nil {
		return &TriggeredBy{Job: *b.DispatchedBy, Repo: b.Commit.Repo}
	}
	if b.Upstream == nil {
		return nil
	}
	return &TriggeredBy{Job: b.Upstream.Job, Repo: b.Upstream.Repo()}
}

// ResolveTrigger returns the command that starts the build of a trigger job, or ends the job with an error. It finds
// the commit and checks the inputs as for a manual build. The command's Cause is fsm.CauseCheckout if the remote could
// not be read, in which case a retry may succeed.
func (s *Server) ResolveTrigger(ctx context.Context, state *fsm.State, j *fsm.Job) fsm.TriggerBuild {
	if reason := state.TriggerRefusal(j); reason != "" {
		return fsm.TriggerBuild{Job: j.ID, Cause: fsm.CauseDenied, Message: reason}
	}
	t := j.Spec.Trigger
	commit, err := s.ResolveDispatch(ctx, state, fsm.Commit{Repo: t.Repo, Ref: t.Ref}, t.Inputs)
	if err == nil {
		return fsm.TriggerBuild{Job: j.ID, Commit: commit}
	}
	failure := fsm.TriggerBuild{Job: j.ID, Cause: fsm.CauseConfig, Message: err.Error()}
	if p, ok := errors.AsType[*Problem](err); ok {
		if failure.Message = p.Detail; p.Code == CodeRemoteFailed {
			failure.Cause = fsm.CauseCheckout
		}
	}
	return failure
}

// commitForJob returns the commit that a trigger or a step builds.
func (rr *refResolver) commitForJob(ctx context.Context, c fsm.Commit, inputs map[string]string) (fsm.Commit, error) {
	c, info, err := rr.readHead(ctx, c)
	if err != nil {
		return fsm.Commit{}, err
	}

	err = checkInputs(inputs)
	if c.Workflow != "" {
		err = cmp.Or(err, info.checkStart(c.Workflow, inputs))
	} else if info.FileError == "" { // otherwise the plan job reports the problem
		err = cmp.Or(err, pipeline.CheckInputs(info.Inputs, inputs))
	}
	if err != nil {
		return fsm.Commit{}, fmt.Errorf("%s at %s: %w", c.Repo, shortRef(c.Ref), err)
	}
	c.Message, c.Author = info.Message, info.Author
	return withShortText(c), nil
}
