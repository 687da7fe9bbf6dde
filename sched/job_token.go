package sched

// This file describes what a job can do at the forge with its token, for job_sender.go.

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/tokenuse"
)

// repoTokens says which token the jobs of a repository get as GITHUB_TOKEN.
type repoTokens struct {
	state  *fsm.State
	repo   string
	isApp  bool
	stored *fsm.Secret // nil if isApp

	programs map[string]tokenuse.Facts // by the text, which the builds of a workflow share
}

func tokensOf(s *fsm.State, repo string) repoTokens {
	t := repoTokens{state: s, repo: repo, programs: make(map[string]tokenuse.Facts)}
	if r, ok := s.Repo(repo); ok && r.Link != nil {
		forge, _, connected := s.ConnectedForge(r.CloneURL)
		t.isApp = connected && forge.Connection.AppID != 0
	}
	if !t.isApp {
		t.stored, _ = s.Secret(repo, credential.ForgeTokenName)
	}
	return t
}

func (t repoTokens) programOf(j *fsm.Job) tokenuse.Facts {
	if j.Spec == nil || j.Spec.Workflow == nil {
		return tokenuse.Facts{}
	}

	text := j.Spec.Workflow.Program
	facts, ok := t.programs[text]
	if !ok {
		facts = tokenuse.Read(text)
		t.programs[text] = facts
	}
	return facts
}

// hasWritingStep reports whether a step of j is known to push, tag or release.
func (t repoTokens) hasWritingStep(j *fsm.Job) bool {
	b, _ := t.state.Build(j.ID.Build)
	return t.programOf(j).Writes(b.Commit.Tag())
}

// tokenUse says whether a job's GITHUB_TOKEN may have caused an event.
type tokenUse int

const (
	// cannotWrite means that the token could not on GitHub, or that the job has another one for the forge.
	cannotWrite tokenUse = iota
	// mayWrite means that the job has no "permissions". They would not limit a stored token anyway.
	mayWrite
	// declaresWrite means that the job has the permission, or that it has no "permissions" and a step that writes.
	declaresWrite
)

// useOf returns whether the token of j may have caused the event of c.
func (t repoTokens) useOf(j *fsm.Job, c *fsm.Commit) tokenUse {
	if j.Kind != fsm.KindRun || j.Spec == nil {
		return cannotWrite
	}

	// Without an App, a job of narwhal.yml that lists the secret uses it like any other.
	readsToken := j.Spec.Workflow != nil || j.Spec.Runtime != nil && slices.Contains(j.Spec.Runtime.Secrets, credential.ForgeTokenName)
	asked := j.Spec.Credentials.ForgePermissions()
	writes := func(scope string) bool { return asked.Of(scope) == credential.Write }

	use := cannotWrite
	switch {
	case !readsToken && !t.isApp:
	case slices.ContainsFunc(scopesOf(c), writes), asked == nil && j.Spec.Workflow != nil && t.writesByDefault():
		use = declaresWrite
	case asked == nil && !t.isApp && t.hasWritingStep(j):
		use = declaresWrite
	case asked == nil && !t.isApp:
		use = mayWrite
	}

	if use != cannotWrite && t.programOf(j).HasOtherToken {
		return cannotWrite
	}
	return use
}

func (t repoTokens) writesByDefault() bool {
	level, _ := settings.For(t.state, t.repo).Text(settings.WorkflowPermissions)
	return level == credential.Write.String()
}

// scopesOf returns the permissions of which each can cause the event of c.
func scopesOf(c *fsm.Commit) []string {
	switch {
	case c.Event == fsm.EventPush, c.Tag() != "":
		return []string{"contents"}
	case c.Activity == nil:
		return []string{"contents", "pull-requests"}
	}
	return []string{"issues", "pull-requests"}
}

// ranAround reports whether a job was running at a time, or at most slack before it.
func ranAround(j *fsm.Job, at time.Time, slack time.Duration) bool {
	for i := range j.Attempts {
		a := &j.Attempts[i]
		if !a.AssignedAt.After(at) && (a.EndedAt.IsZero() || at.Sub(a.EndedAt) <= slack) {
			return true
		}
	}
	return false
}
