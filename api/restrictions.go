package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/signin"
)

// Restriction limits a secret or an environment to builds whose commit is verified with the repository's remote.
type Restriction struct {
	Refs   []string    `json:"refs,omitempty" doc:"Globs of full ref names, or the word protected; absent for any ref"`
	Events []fsm.Event `json:"events,omitempty" doc:"Absent for any event"`
	Images []string    `json:"images,omitempty" doc:"Full names of the plugin images that can use a secret; absent for any step"`
}

// String returns a description such as "refs/heads/main on push". r may be nil.
func (r *Restriction) String() string { return (*fsm.Restriction)(r).String() }

// RestrictionChange changes a restriction. A nil list keeps its value, and an empty list removes that limit.
type RestrictionChange struct {
	Refs   []string    `json:"refs,omitzero" doc:"Allowed refs: branches such as main or release/*, tags such as v*, full names such as refs/tags/stable, or the word protected for the repository's protected refs. [] allows any ref. If absent, the refs do not change"`
	Events []fsm.Event `json:"events,omitzero" doc:"Allowed events: push, tag, pull_request, manual, schedule, release, issue_comment, issues or workflow_run. [] allows any event. If absent, the events do not change"`
	Images []string    `json:"images,omitzero" doc:"Only for a secret: the images of the plugin steps that can use it, each with an optional tag or digest. [] allows any step. If absent, the images do not change"`
}

func (c RestrictionChange) empty() bool { return c.Refs == nil && c.Events == nil && c.Images == nil }

// applyTo returns old with the change. old may be nil.
func (c RestrictionChange) applyTo(old *fsm.Restriction) (*fsm.Restriction, error) {
	if old != nil && c.Refs == nil {
		c.Refs = old.Refs
	}
	if old != nil && c.Events == nil {
		c.Events = old.Events
	}
	if old != nil && c.Images == nil {
		c.Images = old.Images
	}
	r, err := fsm.ParseRestriction(c.Refs, c.Events)
	if err == nil {
		r.Images, err = fsm.ParseImages(c.Images)
	}
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	return r, nil
}

// checkApprover returns a 403 Problem if the job's environment has approvers and the caller is not one of them.
func checkApprover(ctx context.Context, s *fsm.State, j *fsm.Job) error {
	env, ok := s.Environment(j.Repo, j.Environment())
	if !ok || len(env.Approvers) == 0 {
		return nil
	}
	caller := callerOf(ctx)
	for _, approver := range env.Approvers {
		if signin.IsApprover(s, caller, approver) {
			return nil
		}
	}
	return problem(http.StatusForbidden, CodeForbidden,
		"%s is not an approver of environment %s: only %s can approve or reject job %s",
		caller.Name, env.Name, strings.Join(env.Approvers, " or "), j.ID)
}

// checkShellAccess returns a 403 Problem if a shell in the job would let the caller bypass a restriction.
func checkShellAccess(ctx context.Context, s *fsm.State, j *fsm.Job) error {
	b, ok := s.Build(j.ID.Build)
	if !ok {
		return buildNotFound(j.ID.Build)
	}
	if shell := s.JobGrant(b, j).Shell; shell.Reason != "" && !administers(ctx, shell.Scope) {
		return problem(http.StatusForbidden, CodeForbidden, "a shell in job %s requires %s, because %s",
			j.ID, describeAdmin(shell.Scope), shell.Reason)
	}
	return checkDoctorRepo(ctx, s, b.Commit.Repo)
}

// addApprovalRules adds the approvers to a held job's view, or the reason why the job cannot be approved.
func (v *Job) addApprovalRules(s *fsm.State, j *fsm.Job) {
	b, ok := s.Build(j.ID.Build)
	if !ok || j.Status != fsm.Held {
		return
	}
	v.Refusal = s.Refusal(b, j)
	if env, ok := s.Environment(j.Repo, j.Environment()); ok {
		v.Approvers = env.Approvers
	}
}
