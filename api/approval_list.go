package api

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// Approval is a decision that waits for the caller.
type Approval struct {
	Kind    string    `json:"kind" enum:"fork,job,step" doc:"What to approve: the commit of a fork, a held job, or a manual step of a running job"`
	Job     fsm.JobID `json:"job" doc:"Job to approve or reject; for a fork, the plan job"`
	Name    string    `json:"name" doc:"Job name"`
	Step    string    `json:"step,omitempty"`
	Attempt int       `json:"attempt,omitempty" doc:"Attempt that waits at the step"`
	Since   time.Time `json:"since" doc:"When the job was held; for a step, when its attempt started"`

	Environment string             `json:"environment,omitempty" doc:"Environment that the job deploys to"`
	Deployment  *DeploymentPreview `json:"deployment,omitempty" doc:"What the job would change in its environment"`
	Interrupted bool               `json:"interrupted,omitempty" doc:"True if the job is held after a restore or recovery, and may have run already"`

	Build Build `json:"build" doc:"The job's build, without its jobs"`
}

// ApprovalList is a page of approvals.
type ApprovalList struct {
	Approvals []Approval `json:"approvals"`
	Total     int        `json:"total" doc:"Number of approvals on all pages"`
	Next      string     `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
}

func registerApprovals(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-approvals", Method: http.MethodGet, Path: prefix + "/approvals", Tags: []string{"jobs"},
		Summary:     "List the jobs, steps and commits of forks that the caller may approve, oldest first",
		Middlewares: reg.withETag(fromStateAndNode), // callers with the same role and scope get different lists
	}, listApprovals)
}

// pendingApproval is a held job or, if step is not empty, a manual step of a running job.
type pendingApproval struct {
	job  *fsm.Job
	step string
}

func listApprovals(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (*struct{ Body ApprovalList }, error) {
	type entry struct {
		pendingApproval
		since time.Time
		key   string
	}
	state := stateOf(ctx)
	var all []entry
	for p := range pendingApprovals(ctx) {
		since, id := p.since(state), p.job.ID
		all = append(all, entry{p, since, fmt.Sprintf("%020d%020d%010d%s", since.UnixMicro(), id.Build, id.Seq, p.step)})
	}
	page, next, err := pageOf(all, in.PageInput, func(e entry) string { return e.key })
	out := ApprovalList{Approvals: []Approval{}, Total: len(all), Next: next}
	for _, e := range page {
		out.Approvals = append(out.Approvals, e.view(state, e.since))
	}
	return &struct{ Body ApprovalList }{out}, err
}

// CountApprovals returns the number of decisions that wait for the caller, but at most limit. It visits only held and
// running jobs, so that every page can call it. It returns 0 if the request has no state.
func CountApprovals(ctx context.Context, limit int) (n int) {
	for range pendingApprovals(ctx) {
		if n++; n == limit {
			break
		}
	}
	return n
}

// pendingApprovals yields everything that the caller could approve now, if necessary as a rollback.
func pendingApprovals(ctx context.Context) iter.Seq[pendingApproval] {
	return func(yield func(pendingApproval) bool) {
		state := stateOf(ctx)
		if state == nil || !Allowed(ctx, approveRoute) {
			return
		}
		mayApprove := approverCheck(ctx, state)
		for j := range state.Held() {
			if mayApprove(j) && !isRefused(state, j) && !yield(pendingApproval{job: j}) {
				return
			}
		}
		for j := range state.AllPlaced() {
			a, _ := j.Current()
			isStopping := j.CanceledBy != "" || j.Overtaken != ""
			for _, step := range a.PendingApprovals() {
				if !isStopping && mayApprove(j) && !yield(pendingApproval{j, step}) {
					return
				}
			}
		}
	}
}

const approveRoute = "POST " + prefix + "/jobs/{id}/approve"

// approverCheck returns a function that reports whether the caller passes the checks of approveRoute for a job. It
// checks the role and the approvers once for each environment.
func approverCheck(ctx context.Context, s *fsm.State) func(*fsm.Job) bool {
	type target struct{ repo, environment string }
	caller, role := callerOf(ctx), routeAccess[approveRoute].Role
	isApprover := make(map[target]bool)
	return func(j *fsm.Job) bool {
		t := target{j.Repo, j.Environment()}
		ok, known := isApprover[t]
		if !known {
			ok = caller.RoleOn(j.Repo).Allows(role) && checkApprover(ctx, s, j) == nil
			isApprover[t] = ok
		}
		return ok && checkSelfApproval(ctx, s, j) == nil
	}
}

// isRefused reports whether a restriction forbids a held job to run even after an approval.
func isRefused(s *fsm.State, j *fsm.Job) bool {
	b, _ := s.Build(j.ID.Build)
	return j.Kind != fsm.KindPlan && s.Refusal(b, j) != ""
}

// since returns the start of the wait. The state does not record when an attempt reaches a step, and the timeline of a
// large build has a gap, so the result can be earlier.
func (p pendingApproval) since(s *fsm.State) time.Time {
	if a, _ := p.job.Current(); p.step != "" {
		return a.StartedAt
	}
	b, _ := s.Build(p.job.ID.Build)
	since := b.CreatedAt
	_, events := s.Timeline(b)
	for e := range events {
		if e.Turn == fsm.TimelineHeld && e.Job == p.job {
			since = e.At
		}
	}
	return since
}

func (p pendingApproval) view(s *fsm.State, since time.Time) Approval {
	j := p.job
	b, _ := s.Build(j.ID.Build)
	v := Approval{
		Kind: "job", Job: j.ID, Name: j.Name, Step: p.step, Since: since, Environment: j.Environment(),
		Deployment: deploymentPreview(s, j), Interrupted: j.Interrupted && p.step == "", Build: buildView(s, b),
	}
	switch a, _ := j.Current(); {
	case p.step != "":
		v.Kind, v.Attempt = "step", a.N
	case j.Kind == fsm.KindPlan:
		v.Kind = "fork"
	}
	return v
}
