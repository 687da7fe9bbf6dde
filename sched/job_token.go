package sched

// This file describes what a job can do at the forge with its token, for job_sender.go.

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/settings"
)

// repoTokens says which token the jobs of a repository get as GITHUB_TOKEN.
type repoTokens struct {
	state  *fsm.State
	repo   string
	isApp  bool
	stored *fsm.Secret // nil if isApp
}

func tokensOf(s *fsm.State, repo string) repoTokens {
	t := repoTokens{state: s, repo: repo}
	if r, ok := s.Repo(repo); ok && r.Link != nil {
		forge, _, connected := s.ConnectedForge(r.CloneURL)
		t.isApp = connected && forge.Connection.AppID != 0
	}
	if !t.isApp {
		t.stored, _ = s.Secret(repo, credential.ForgeTokenName)
	}
	return t
}

// tokenUse says whether a job's GITHUB_TOKEN may have caused an event.
type tokenUse int

const (
	// cannotWrite means that the token could not on GitHub, or that the job has another one for the forge.
	cannotWrite tokenUse = iota
	// mayWrite means that the job has no "permissions". They would not limit a stored token anyway.
	mayWrite
	// declaresWrite means that the job has the permission.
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
	case asked == nil && !t.isApp:
		use = mayWrite
	}

	if use != cannotWrite && hasOtherToken(j) {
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

var (
	// tokenInput matches the inputs and variables that hold credentials for the forge, in JSON.
	tokenInput = lazyregexp.New(`(?i)"((?:gh|github|gitea|forgejo|gl|gitlab|repo|personal)[-_]token|token|ssh-key|deploy_key)": ?"([^"]*)"`)
	// forgeAction matches the actions whose input "token" is for the forge.
	forgeAction = lazyregexp.New(`(?i)checkout|git|release|pull-request|tag|commit|push|pages`)
	// tokenSource matches a secret, or the token that an earlier step has created.
	tokenSource = lazyregexp.New(`(?i)secrets\.\w+|outputs\.token`)
	// tokenInURL matches an expression before the host of a URL.
	tokenInURL = lazyregexp.New(`\{\{[^}]*\}\}@`)
)

// hasOtherToken reports whether a workflow gives a step other credentials for the forge than GITHUB_TOKEN. As on GitHub,
// the events of those start workflows.
func hasOtherToken(j *fsm.Job) bool {
	if j.Spec.Workflow == nil {
		return false
	}

	var program struct { // the parts of a workflow.Program
		Env   json.RawMessage `json:"env"`
		Steps []struct {
			Uses string          `json:"uses"`
			Run  string          `json:"run"`
			With json.RawMessage `json:"with"`
			Env  json.RawMessage `json:"env"`
		} `json:"steps"`
	}
	if json.Unmarshal([]byte(j.Spec.Workflow.Program), &program) != nil {
		return false
	}

	values := tokenValues(program.Env, false)
	for _, step := range program.Steps {
		values = slices.Concat(values, tokenValues(step.Env, false), tokenValues(step.With, forgeAction.MatchString(step.Uses)),
			tokenInURL.FindAllString(step.Run, -1))
	}

	isOther := func(source string) bool { return !strings.EqualFold(source, "secrets."+credential.ForgeTokenName) }
	return slices.ContainsFunc(tokenSource.FindAllString(strings.Join(values, " "), -1), isOther)
}

// tokenValues returns the values of tokenInput. The plain name "token" counts only if isForForge is true.
func tokenValues(text json.RawMessage, isForForge bool) (values []string) {
	for _, match := range tokenInput.FindAllStringSubmatch(string(text), -1) {
		if isForForge || !strings.EqualFold(match[1], "token") {
			values = append(values, match[2])
		}
	}
	return values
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
