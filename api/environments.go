package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Environment is a target of a repository's deployments.
type Environment struct {
	Repo        string       `json:"repo"`
	Name        string       `json:"name"`
	Restriction *Restriction `json:"restriction,omitempty" doc:"Absent if any build may deploy, except one of a fork"`
	// ProtectedRefs is set only if the restriction uses them.
	ProtectedRefs []string     `json:"protected_refs,omitempty" doc:"The refs that the word protected in the restriction stands for"`
	Approvers     []string     `json:"approvers,omitempty" doc:"If present, one of them must approve each job"`
	By            string       `json:"by" doc:"User who last changed the rules"`
	At            time.Time    `json:"at"`
	Current       *Deployment  `json:"current,omitempty" doc:"The deployment that passed last"`
	Jobs          []Deployment `json:"jobs,omitempty" doc:"The deployment that passed last for each job, ordered by its name"`
	Latest        *Deployment  `json:"latest,omitempty" doc:"The deployment that started last, with any status"`

	RequireRollback    bool `json:"require_rollback,omitempty" doc:"True if deploying an older commit needs a rollback; otherwise it gets a warning"`
	ForbidSelfApproval bool `json:"forbid_self_approval,omitempty" doc:"True if users cannot approve their own commits and builds"`
}

// Allowed describes the builds that may deploy to the environment.
func (e Environment) Allowed() string {
	if e.Restriction == nil || len(e.ProtectedRefs) == 0 {
		return e.Restriction.String()
	}
	r := *e.Restriction
	r.Refs = slices.Clone(r.Refs)
	if i := slices.Index(r.Refs, fsm.ProtectedRefs); i >= 0 {
		r.Refs[i] += " (" + strings.Join(e.ProtectedRefs, ", ") + ")"
	}
	return r.String()
}

// Deployment is a job that ran in an environment. It outlasts its build.
type Deployment struct {
	Repo        string      `json:"repo"`
	Environment string      `json:"environment"`
	Build       fsm.BuildID `json:"build"`
	Job         fsm.JobID   `json:"job" example:"42.1"`
	JobName     string      `json:"job_name"`
	SHA         string      `json:"sha"`
	Ref         string      `json:"ref"`
	Verified    bool        `json:"verified" doc:"True if the remote confirmed that the commit was on the ref"`
	Event       fsm.Event   `json:"event"`
	Message     string      `json:"message,omitempty" doc:"Commit message"`
	Author      string      `json:"author,omitempty" doc:"Author of the commit"`
	StartedBy   string      `json:"started_by,omitempty" doc:"User who started or retried the build; absent for a webhook or schedule"`
	ApprovedBy  string      `json:"approved_by,omitempty"`
	URL         string      `json:"url,omitempty" doc:"The url in the job's environment key"`
	Status      fsm.Status  `json:"status" doc:"running, the job's final status, or skipped if the job passed although no step ran"`
	StartedAt   time.Time   `json:"started_at"`
	EndedAt     time.Time   `json:"ended_at,omitzero"`

	Comment      string `json:"comment,omitempty" doc:"Comment of the approver"`
	RollbackFrom string `json:"rollback_from,omitempty" doc:"For a rollback: the newer commit that it replaced"`
	RollbackBy   string `json:"rollback_by,omitempty" doc:"For a rollback: the user who requested it"`
	Warning      string `json:"warning,omitempty" doc:"Present if the job deployed an older commit without a rollback, or was stopped for that reason"`

	SourceRepo string `json:"source_repo,omitempty" doc:"The repository of the first trigger that led to the build, or that of a workflow_run whose commit is not the deployed one"`
	SourceSHA  string `json:"source_sha,omitempty" doc:"The commit of that trigger or run"`
}

// Trigger describes the event or user that started the deployment, such as "push by ann" or "ci-bot".
func (d Deployment) Trigger() string {
	switch {
	case d.StartedBy != "":
		return d.StartedBy
	case d.Author != "" && d.Event != fsm.EventSchedule:
		return fmt.Sprintf("%s by %s", d.Event, d.Author)
	}
	return string(d.Event)
}

// EnvironmentChange is a request to create or change an environment.
type EnvironmentChange struct {
	RestrictionChange
	Approvers []string `json:"approvers,omitzero" doc:"People such as github:alice, groups such as group:okta:deployers, teams such as team:github:acme/ops, and names of tokens. [] requires no approval. If absent, the approvers do not change"`

	RequireRollback    *bool `json:"require_rollback,omitempty" doc:"Refuse to deploy an older commit without a rollback. If absent, it does not change, and is true for a new environment"`
	ForbidSelfApproval *bool `json:"forbid_self_approval,omitempty" doc:"Forbid users to approve their own commits and builds. If absent, it does not change"`
}

// environmentHandler manages environments and lists their deployments.
type environmentHandler struct {
	state    State
	proposer *proposer
}

func (h *environmentHandler) register(reg *registrar) {
	tags := []string{"environments"}
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-environments", Method: http.MethodGet, Path: prefix + "/environments", Tags: tags,
		Summary: "List environments with their current deployments", Middlewares: reg.withETag(fromState),
	}, h.listEnvironments)
	huma.Register(reg.api, huma.Operation{
		OperationID: "set-environment", Method: http.MethodPut, Path: prefix + "/environments/{name}", Tags: tags,
		Summary:     "Create an environment or change its rules",
		Description: "Without refs, a new environment allows only the repository's protected refs.",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.setEnvironment)
	huma.Register(reg.api, huma.Operation{
		OperationID: "remove-environment", Method: http.MethodDelete, Path: prefix + "/environments/{name}", Tags: tags,
		Summary:       "Remove an environment with its secrets and deployments",
		DefaultStatus: http.StatusNoContent, Middlewares: reg.routed(leaderWrite),
	}, h.removeEnvironment)
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-deployments", Method: http.MethodGet, Path: prefix + "/deployments", Tags: tags,
		Summary:     "List deployments, newest first",
		Description: "Each environment keeps its last 100.", Middlewares: reg.withETag(fromState),
	}, h.listDeployments)
}

func environmentNotFound(repo, name string) *Problem {
	return problem(http.StatusNotFound, CodeNotFound,
		"%.200s has no environment %.80q: see `narwhal environment list`, or create it with `narwhal environment set`", repo, name)
}

// visibleRepos returns the repository with the given name, or all that the caller may see if name is empty.
func visibleRepos(ctx context.Context, name string) ([]*fsm.Repo, error) {
	state, caller := stateOf(ctx), callerOf(ctx)
	if name == "" {
		return slices.DeleteFunc(slices.Collect(state.Repos()), func(r *fsm.Repo) bool { return !caller.CanSee(r.Name) }), nil
	}
	r, ok := state.Repo(name)
	if !ok || !caller.CanSee(name) {
		return nil, repoNotFound(name)
	}
	return []*fsm.Repo{r}, nil
}

type environmentList struct {
	Body struct {
		Environments []Environment `json:"environments"`
		Next         string        `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *environmentHandler) listEnvironments(ctx context.Context, in *struct {
	ReadInput
	PageInput
	Repo string `query:"repo" maxLength:"1024"`
},
) (*environmentList, error) {
	repos, err := visibleRepos(ctx, in.Repo)
	if err != nil {
		return nil, err
	}
	var all []Environment
	for _, r := range repos {
		for _, env := range r.Environments {
			all = append(all, environmentView(stateOf(ctx), r.Name, env))
		}
	}
	out := &environmentList{}
	out.Body.Environments, out.Body.Next, err = pageOf(all, in.PageInput,
		func(e Environment) string { return e.Repo + "\x00" + e.Name })
	return out, err
}

type deploymentList struct {
	Body struct {
		Deployments []Deployment `json:"deployments"`
		Next        string       `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *environmentHandler) listDeployments(ctx context.Context, in *struct {
	ReadInput
	PageInput
	Repo        string `query:"repo" maxLength:"1024"`
	Environment string `query:"environment" maxLength:"100"`
},
) (*deploymentList, error) {
	repos, err := visibleRepos(ctx, in.Repo)
	if err != nil {
		return nil, err
	}
	if _, ok := stateOf(ctx).Environment(in.Repo, in.Environment); !ok && in.Repo != "" && in.Environment != "" {
		return nil, environmentNotFound(in.Repo, in.Environment)
	}
	var all []Deployment
	for _, r := range repos {
		for _, env := range r.Environments {
			if in.Environment != "" && env.Name != in.Environment {
				continue
			}
			for _, d := range env.Deployments {
				all = append(all, *deploymentView(r.Name, env.Name, d))
			}
		}
	}
	out := &deploymentList{}
	out.Body.Deployments, out.Body.Next, err = pageOf(all, in.PageInput, func(d Deployment) string {
		return fmt.Sprintf("%019d %020d %010d", math.MaxInt64-d.StartedAt.UnixNano(), math.MaxUint64-uint64(d.Build), d.Job.Seq)
	})
	return out, err
}

// EnvironmentInput names an environment.
type EnvironmentInput struct {
	Repo string `query:"repo" required:"true" minLength:"1" maxLength:"1024"`
	Name string `path:"name" maxLength:"100"`
}

type environmentOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  Environment
}

func (h *environmentHandler) setEnvironment(ctx context.Context, in *struct {
	EnvironmentInput
	Body EnvironmentChange
},
) (*environmentOutput, error) {
	if !callerOf(ctx).CanSee(in.Repo) {
		return nil, outOfScope(ctx, in.Repo)
	}
	set, err := in.Body.command(stateOf(ctx), in.EnvironmentInput)
	if err != nil {
		return nil, err
	}
	set.By = callerOf(ctx).Name
	result, err := h.proposer.Propose(ctx, fsm.Command{SetEnvironment: set})
	switch {
	case errors.Is(err, fsm.ErrUnknownRepo):
		return nil, repoNotFound(in.Repo)
	case err != nil:
		return nil, h.proposer.asProblem(err)
	}
	state := h.state.State()
	env, ok := state.Environment(in.Repo, in.Name)
	if !ok {
		return nil, environmentNotFound(in.Repo, in.Name)
	}
	return &environmentOutput{Index: result.Index, Body: environmentView(state, in.Repo, env)}, nil
}

// command validates the change and merges it with the environment's current rules.
func (c EnvironmentChange) command(s *fsm.State, in EnvironmentInput) (*fsm.SetEnvironment, error) {
	if err := pipeline.CheckEnvironmentName(in.Name); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	old, exists := s.Environment(in.Repo, in.Name)
	if !exists {
		old = &fsm.Environment{Restriction: &fsm.Restriction{Refs: []string{fsm.ProtectedRefs}}}
	}
	if len(c.Images) > 0 {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"images: an environment cannot be restricted to images; restrict its secrets instead")
	}
	set := &fsm.SetEnvironment{Repo: in.Repo, Name: in.Name, Approvers: old.Approvers}
	set.RequireRollback, set.ForbidSelfApproval = c.RequireRollback, c.ForbidSelfApproval
	var err error
	if set.Restriction, err = c.applyTo(old.Restriction); err != nil || c.Approvers == nil {
		return set, err
	}
	if set.Approvers, err = fsm.ParseApprovers(c.Approvers); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	for _, name := range set.Approvers {
		if _, isToken := s.APITokenByName(name); !isToken && name != fsm.ByAdmin && !strings.Contains(name, ":") {
			return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
				"approvers: there is no token %q; for a person, add the sign-in provider, as in github:%s", name, name)
		}
	}
	return set, nil
}

func (h *environmentHandler) removeEnvironment(ctx context.Context, in *EnvironmentInput) (*indexOutput, error) {
	if !callerOf(ctx).CanSee(in.Repo) {
		return nil, outOfScope(ctx, in.Repo)
	}
	if _, ok := stateOf(ctx).Environment(in.Repo, in.Name); !ok {
		return nil, environmentNotFound(in.Repo, in.Name)
	}
	return h.proposer.change(ctx, fsm.Command{
		RemoveEnvironment: &fsm.RemoveEnvironment{Repo: in.Repo, Name: in.Name, By: callerOf(ctx).Name},
	})
}

func environmentView(s *fsm.State, repo string, env *fsm.Environment) Environment {
	v := Environment{
		Repo: repo, Name: env.Name, Restriction: (*Restriction)(env.Restriction), Approvers: env.Approvers, By: env.By,
		At: env.At, Current: deploymentView(repo, env.Name, env.Current),
		RequireRollback: env.RequireRollback, ForbidSelfApproval: env.ForbidSelfApproval,
	}
	if env.Restriction != nil && slices.Contains(env.Restriction.Refs, fsm.ProtectedRefs) {
		v.ProtectedRefs = s.ProtectedRefs(repo)
	}

	for _, d := range env.Jobs {
		v.Jobs = append(v.Jobs, *deploymentView(repo, env.Name, d))
	}
	if len(v.Jobs) == 0 && v.Current != nil { // during an upgrade
		v.Jobs = []Deployment{*v.Current}
	}
	slices.SortStableFunc(v.Jobs, func(a, b Deployment) int { return strings.Compare(a.JobName, b.JobName) })

	if len(env.Deployments) > 0 {
		v.Latest = deploymentView(repo, env.Name, env.Deployments[0])
	}
	return v
}

// deploymentView returns nil if d is nil.
func deploymentView(repo, environment string, d *fsm.Deployment) *Deployment {
	if d == nil {
		return nil
	}

	v := &Deployment{
		Repo: repo, Environment: environment, Build: d.Job.Build, Job: d.Job, JobName: d.JobName, SHA: d.SHA, Ref: d.Ref,
		Verified: d.Verified, Event: d.Event, Message: d.Message, Author: d.Author, StartedBy: d.StartedBy,
		ApprovedBy: d.ApprovedBy, URL: d.URL, Status: d.Status, StartedAt: d.StartedAt, EndedAt: d.EndedAt,
		Comment: d.Comment, RollbackFrom: d.RollbackFrom, RollbackBy: d.RollbackBy, Warning: d.Warning,
	}

	switch s := d.Source; {
	case s == nil:
	case s.Trigger != "":
		v.SourceRepo, v.SourceSHA = s.Repo, s.SHA
	case d.UsedBuild && s.SHA != d.SHA:
		v.SourceRepo, v.SourceSHA = s.Repo, s.SHA
	default: // without the build's files, a job can only deploy those of its run
		v.SHA, v.Ref, v.Verified = s.SHA, s.Ref, s.Verified
		v.Message, v.Author = s.Message, s.Author
	}
	return v
}
