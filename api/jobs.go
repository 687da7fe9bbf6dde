package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/job/grant"
)

// jobHandler lists and explains jobs, and records approvals and rejections.
type jobHandler struct {
	*responder
	explainer Explainer
	proposer  *proposer
	state     State
	now       func() time.Time
}

func (h *jobHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-jobs", Method: http.MethodGet, Path: prefix + "/jobs", Tags: []string{"jobs"},
		Summary: "List jobs, newest build first", Middlewares: reg.withETag(fromState),
	}, h.listJobs)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-job", Method: http.MethodGet, Path: prefix + "/jobs/{id}", Tags: []string{"jobs"},
		Summary: "Get a job and its attempts", Middlewares: reg.withETag(fromState),
	}, h.showJob)
	huma.Register(reg.api, huma.Operation{
		OperationID: "explain-job", Method: http.MethodGet, Path: prefix + "/jobs/{id}/why", Tags: []string{"jobs"},
		Summary:     "Explain why a job is not running, for each node",
		Description: "Served by the leader; other nodes forward the request.",
		Middlewares: reg.routed(proxyToLeader),
	}, h.explainJob)
	huma.Register(reg.api, huma.Operation{
		OperationID: "explain-jobs", Method: http.MethodGet, Path: prefix + "/jobs/why", Tags: []string{"jobs"},
		Summary:     "Explain why several jobs are not running",
		Description: "Like explain-job, for several jobs. Unknown jobs are omitted.",
		Middlewares: reg.routed(proxyToLeader),
	}, h.explainJobs)
	huma.Register(reg.api, huma.Operation{
		OperationID: "approve-job", Method: http.MethodPost, Path: prefix + "/jobs/{id}/approve", Tags: []string{"jobs"},
		Summary: "Approve a job or step that is awaiting approval", Middlewares: reg.routed(leaderWrite),
		Description: "To approve the commit of a fork, approve the plan job of its build, such as 42.0.",
	}, func(ctx context.Context, in *decisionInput) (*jobOutput, error) { return h.decideJob(ctx, in, true) })
	huma.Register(reg.api, huma.Operation{
		OperationID: "reject-job", Method: http.MethodPost, Path: prefix + "/jobs/{id}/reject", Tags: []string{"jobs"},
		Summary: "Reject a job or step that is awaiting approval", Middlewares: reg.routed(leaderWrite),
	}, func(ctx context.Context, in *decisionInput) (*jobOutput, error) { return h.decideJob(ctx, in, false) })
}

type jobList struct {
	Body struct {
		Jobs []Job  `json:"jobs"`
		Next string `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

// listJobs never splits the jobs of a build across pages, so a page can be slightly longer than its limit.
func (h *jobHandler) listJobs(ctx context.Context, in *struct {
	ReadInput
	PageInput
	Status fsm.Status  `query:"status" enum:"blocked,held,queued,assigned,running,passed,failed,errored,canceled,skipped"`
	Node   string      `query:"node" doc:"ID or name of the node of the current attempt"`
	Build  fsm.BuildID `query:"build"`
},
) (*jobList, error) {
	before, err := in.number()
	if err != nil {
		return nil, err
	}
	out := &jobList{}
	out.Body.Jobs = []Job{}
	state := stateOf(ctx)
	q := history.Query{Before: fsm.BuildID(before), JobStatus: in.Status, JobNode: nodeID(state, in.Node)}
	if in.Build != 0 {
		q.After, q.Before = in.Build-1, min(cmp.Or(q.Before, in.Build+1), in.Build+1)
	}
	for r := range records(ctx, q) {
		if len(out.Body.Jobs) >= in.Limit {
			out.Body.Next = strconv.FormatUint(uint64(r.Build.ID+1), 10)
			break
		}
		for _, j := range r.Jobs {
			if q.MatchesJob(j) {
				out.Body.Jobs = append(out.Body.Jobs, jobView(state, j))
			}
		}
	}
	return out, nil
}

// nodeID resolves a node ID or name to an ID.
func nodeID(s *fsm.State, text string) fsm.NodeID {
	if _, ok := s.Node(fsm.NodeID(text)); ok || text == "" {
		return fsm.NodeID(text)
	}
	for n := range s.Nodes() {
		if n.Name == text {
			return n.ID
		}
	}
	return cmp.Or(departedWorker(s, text), fsm.NodeID(text))
}

type jobInput struct {
	ReadInput
	ID string `path:"id" pattern:"^[0-9]+\\.[0-9]+$" example:"42.1"`
}

func (h *jobHandler) showJob(ctx context.Context, in *jobInput) (*struct{ Body Job }, error) {
	state := stateOf(ctx)
	j, err := findJob(state, in.ID)
	if err != nil {
		return nil, err
	}
	return &struct{ Body Job }{jobView(state, j)}, nil
}

func findJob(s *fsm.State, text string) (*fsm.Job, error) {
	id, err := fsm.ParseJobID(text)
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	j, ok := s.Job(id)
	if !ok {
		return nil, problem(http.StatusNotFound, CodeNotFound, "job %s not found: see the jobs of build %d", id, id.Build)
	}
	return j, nil
}

// Explanation says why a job is not running, and what it may use.
type Explanation struct {
	Job      fsm.JobID    `json:"job"`
	Status   fsm.Status   `json:"status"`
	Reasons  []fsm.Reason `json:"reasons"`
	Estimate Estimate     `json:"estimate,omitzero" doc:"Timing estimate from earlier builds; absent if there is no history"`
	Trust    grant.Trust  `json:"trust,omitzero" doc:"Trust level and what is withheld, under the current settings; omitted in lists"`
}

func (h *jobHandler) explainJob(ctx context.Context, in *jobInput) (*struct{ Body Explanation }, error) {
	j, err := findJob(stateOf(ctx), in.ID)
	if err != nil {
		return nil, err
	}
	reasons, err := h.why(ctx, j)
	if err != nil {
		return nil, h.asProblem(err)
	}
	e := Explanation{Job: j.ID, Status: j.Status, Reasons: reasons[0]}
	if b, ok := stateOf(ctx).Build(j.ID.Build); ok {
		e.Estimate, e.Trust = estimates(ctx, b, h.now)[j.ID], stateOf(ctx).JobGrant(b, j).Trust()
	}
	return &struct{ Body Explanation }{e}, nil
}

// why returns the reasons for each job. The explainer knows only the jobs that are not archived.
func (h *jobHandler) why(ctx context.Context, jobs ...*fsm.Job) ([][]fsm.Reason, error) {
	state := h.state.State()
	var ids []fsm.JobID
	for _, j := range jobs {
		if _, ok := state.Job(j.ID); ok {
			ids = append(ids, j.ID)
		}
	}
	reasons, err := h.explainer.Why(ctx, ids...)
	for i, j := range jobs {
		if err == nil && !slices.Contains(ids, j.ID) {
			reasons = slices.Insert(reasons, i, []fsm.Reason{{Code: fsm.ReasonEnded, Message: "already ended: " + string(j.Status)}})
		}
	}
	return reasons, err
}

// MaxExplained is the maximum number of jobs in one explain-jobs request. It must match the maxItems tag below.
const MaxExplained = 100

type explanationList struct {
	Body struct {
		Jobs []Explanation `json:"jobs"`
	}
}

func (h *jobHandler) explainJobs(ctx context.Context, in *struct {
	ReadInput
	Jobs []string `query:"jobs" required:"true" maxItems:"100" example:"42.1,42.2" doc:"Comma-separated job IDs"`
},
) (*explanationList, error) {
	state, caller := stateOf(ctx), callerOf(ctx)
	out := &explanationList{}
	out.Body.Jobs = []Explanation{}
	var jobs []*fsm.Job
	for _, text := range in.Jobs {
		id, err := fsm.ParseJobID(text)
		if err != nil {
			return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
		}
		if j, ok := withArchived(ctx, state, id.Build).Job(id); ok && caller.CanSee(j.Repo) {
			jobs = append(jobs, j)
			out.Body.Jobs = append(out.Body.Jobs, Explanation{Job: id, Status: j.Status})
		}
	}
	reasons, err := h.why(ctx, jobs...)
	if err != nil {
		return nil, h.asProblem(err)
	}
	for i := range reasons {
		out.Body.Jobs[i].Reasons = reasons[i]
	}
	return out, nil
}

type decisionInput struct {
	ID      string `path:"id" pattern:"^[0-9]+\\.[0-9]+$" example:"42.1"`
	Attempt int    `query:"attempt" minimum:"0" doc:"Attempt to which a step decision applies. The decision is rejected if another attempt has started. Defaults to the latest attempt that this node knows"`
	Step    string `query:"step" maxLength:"100" doc:"Manual step of the current attempt to decide on, instead of the job"`

	Comment  string `query:"comment" maxLength:"500" doc:"One line that is stored with the job, its deployment and the audit event"`
	Rollback bool   `query:"rollback" doc:"For an approval: allow the job to deploy an older commit than the current one"`
}

// command returns the command that approves or rejects j, or the step that the request names.
func (in *decisionInput) command(j *fsm.Job, approve bool, by string) fsm.Command {
	comment := strings.TrimSpace(in.Comment)
	if in.Step == "" {
		return fsm.Command{
			DecideJob: &fsm.DecideJob{Job: j.ID, Approve: approve, By: by, Rollback: in.Rollback, Comment: comment},
		}
	}
	current, _ := j.Current()
	return fsm.Command{DecideStep: &fsm.DecideStep{
		Job: j.ID, Step: in.Step, N: cmp.Or(in.Attempt, current.N), Approve: approve, By: by, Rollback: in.Rollback,
		Comment: comment,
	}}
}

// decisionProblem converts the error of a rejected approval or rejection to a Problem.
func (h *jobHandler) decisionProblem(err error, j *fsm.Job, step string) error {
	switch {
	case errors.Is(err, fsm.ErrNotHeld), errors.Is(err, fsm.ErrUnknownJob): // an archived job is unknown to Apply
		if a, ok := j.Current(); ok && len(a.PendingApprovals()) > 0 {
			return problem(http.StatusConflict, CodeConflict,
				"job %s is %s, and its step %s is awaiting approval: specify the step", j.ID, j.Status, a.PendingApprovals()[0])
		}
		return problem(http.StatusConflict, CodeConflict, "job %s is not awaiting approval: it is %s", j.ID, j.Status)
	case errors.Is(err, fsm.ErrDenied):
		return problem(http.StatusForbidden, CodeForbidden, "cannot approve job %s: %s", j.ID, err)
	case errors.Is(err, fsm.ErrNoStep):
		return problem(http.StatusNotFound, CodeNotFound, "job %s has no step %q: see the steps of the job", j.ID, step)
	case errors.Is(err, fsm.ErrStale):
		return problem(http.StatusConflict, CodeConflict,
			"step %q of job %s: another attempt has started and needs its own decision: check the job, then decide again", step, j.ID)
	case errors.Is(err, fsm.ErrNotManual), errors.Is(err, fsm.ErrDecided), errors.Is(err, fsm.ErrNotPlaced),
		errors.Is(err, fsm.ErrJobEnded):
		return problem(http.StatusConflict, CodeConflict, "step %q of job %s: %s; the job is %s", step, j.ID, err, j.Status)
	}
	return h.asProblem(err)
}

type jobOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  Job
}

func (h *jobHandler) decideJob(ctx context.Context, in *decisionInput, approve bool) (*jobOutput, error) {
	j, err := findJob(stateOf(ctx), in.ID)
	if err != nil {
		return nil, err
	}
	err = cmp.Or(in.check(approve), checkApprover(ctx, h.state.State(), j))
	if err == nil && approve {
		err = checkSelfApproval(ctx, h.state.State(), j)
	}
	if err != nil {
		return nil, err
	}
	decide := in.command(j, approve, callerOf(ctx).Name)
	result, err := h.proposer.Propose(ctx, decide)
	late := errors.Is(err, fsm.ErrJobEnded) || errors.Is(err, fsm.ErrStale)
	if err != nil && !(late && decisionRecorded(j, decide.DecideStep)) {
		return nil, h.decisionProblem(err, j, in.Step)
	}
	state := h.state.State()
	if j, err = findJob(state, in.ID); err != nil {
		return nil, err
	}
	return &jobOutput{Index: result.Index, Body: jobView(state, j)}, nil
}

// decisionRecorded reports whether the decision on a step is already recorded. A client that missed the response
// repeats the request, and the attempt may have ended by then.
func decisionRecorded(j *fsm.Job, c *fsm.DecideStep) bool {
	for _, a := range j.Attempts {
		for _, d := range a.Decisions {
			if a.N == c.N && d.Step == c.Step && d.Approve == c.Approve && d.By == c.By {
				return true
			}
		}
	}
	return false
}
