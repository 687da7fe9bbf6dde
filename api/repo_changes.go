package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/repos"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/settings"
)

// NewRepo is a request to add a repository.
type NewRepo struct {
	CloneURL string `json:"clone_url" minLength:"1" maxLength:"2048" doc:"Git URL, also in the form git@host:path, or a path on the connected forge" example:"https://github.com/acme/api.git"`
	Name     string `json:"name,omitempty" doc:"Repository name; defaults to the path of clone_url" example:"acme/api"`
	RepoOptions
}

// RepoChange is a request to change a repository. Fields that are absent stay as they are.
type RepoChange struct {
	CloneURL string   `json:"clone_url,omitempty" maxLength:"2048" doc:"New git URL. If it is on another server, the clone credentials are deleted. The same URL accepts another repository that has taken over the path"`
	Unset    []string `json:"unset,omitempty" doc:"Names of the settings to unset"`
	RepoOptions
}

// RepoRename is a request to rename a repository.
type RepoRename struct {
	Name string `json:"name" minLength:"1" doc:"New name" example:"acme/backend"`
}

// RepoClear is a request to delete what the jobs of a repository have stored for later jobs.
type RepoClear struct {
	Caches  bool `json:"caches,omitempty" doc:"Delete the caches"`
	Results bool `json:"results,omitempty" doc:"Delete the reusable results"`
}

// RepoResult is the response to adding or changing a repository.
type RepoResult struct {
	Repo          Repo   `json:"repo"`
	WebhookSecret string `json:"webhook_secret,omitempty" doc:"The generated webhook secret. No later response includes it"`
	RemoteError   string `json:"remote_error,omitempty" doc:"Why the remote could not be read, and what to do. The change is stored nevertheless"`
	ForgeError    string `json:"forge_error,omitempty" doc:"Why the connected forge did not find the repository or change its webhook. The change is stored nevertheless"`
	Warning       string `json:"warning,omitempty" doc:"Set if the change has accepted another repository at the same path of the forge"`
}

type repoResultOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  RepoResult
}

type repoRemovalOutput struct {
	Index   uint64 `header:"X-Narwhal-Index"`
	Warning string `header:"X-Narwhal-Warning" doc:"Why the repository's webhook remains at its forge"`
}

// RepoPathInput holds the repository that a path names.
type RepoPathInput struct {
	Repo string `path:"repo" example:"acme/api" doc:"Repository name, with each slash written as %2F"`
}

// repoChangeHandler adds, changes, renames and removes repositories.
type repoChangeHandler struct {
	*responder
	views       *repoHandler
	state       State
	proposer    *proposer
	sealer      Sealer
	listRefs    RefLister
	forges      ForgeAPI // may be nil
	checkCommit func(fsm.Commit) error
	startMirror func(ctx context.Context, repo, sha string) // may be nil
}

func (h *repoChangeHandler) register(reg *registrar) {
	operation := func(id, method, path, summary, description string, status int) huma.Operation {
		return huma.Operation{
			OperationID: id, Method: method, Path: prefix + path, Tags: []string{"repositories"}, Summary: summary,
			Description: description, DefaultStatus: status, Middlewares: reg.routed(leaderWrite),
			MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
		}
	}
	huma.Register(reg.api, operation("add-repo", http.MethodPost, "/repos", "Add a repository",
		"Reads the default branch from the remote, starts its mirror, and registers the webhook if the forge is connected. "+
			"A repository that a build has created keeps its history.",
		http.StatusCreated), h.add)
	huma.Register(reg.api, operation("change-repo", http.MethodPatch, "/repos/{repo...}", "Change a repository",
		"Reads the default branch from the remote again if the URL or the credentials change, or if the body is {}.",
		http.StatusOK), h.change)
	huma.Register(reg.api, operation("rename-repo", http.MethodPost, "/repos/{repo}/rename", "Rename a repository",
		"Its builds, secrets, settings, schedules, caches and token scopes move to the new name.",
		http.StatusOK), h.rename)
	huma.Register(reg.api, operation("clear-repo", http.MethodPost, "/repos/{repo}/clear",
		"Clear the caches or reusable results of a repository",
		"Deletes those of all refs. A job that is still running can store new ones.",
		http.StatusNoContent), h.clear)
	huma.Register(reg.api, operation("remove-repo", http.MethodDelete, "/repos/{repo...}", "Remove a repository",
		"Deletes its builds, secrets, settings, schedules, caches and registered webhook. Fails with 409 while one "+
			"of its jobs runs.",
		http.StatusNoContent), h.remove)
}

func (h *repoChangeHandler) add(ctx context.Context, in *struct {
	OriginInput
	Body NewRepo
},
) (*repoResultOutput, error) {
	s := stateOf(ctx)
	cloneURL, p := expandCloneURL(s, in.Body.CloneURL)
	name := cmp.Or(strings.TrimSpace(in.Body.Name), defaultRepoName(s, cloneURL))
	if p := cmp.Or(p, h.checkRepo(ctx, name, cloneURL), checkWebhookRequest(s, cloneURL, in.Body.RepoOptions)); p != nil {
		return nil, p
	}
	if r, ok := stateOf(ctx).Repo(name); ok && r.AddedBy != "" {
		return nil, problem(http.StatusConflict, CodeConflict,
			"repository %s already exists: change it with `narwhal repo set`, or choose another name", name)
	}
	values, secret, err := h.repoSettings(ctx, name, cloneURL, in.Body.RepoOptions, nil)
	if err != nil {
		return nil, err
	}
	result := RepoResult{WebhookSecret: secret}
	c := fsm.AddRepo{Name: name, CloneURL: cloneURL, Settings: values, By: callerOf(ctx).Name}
	c.Link, c.Forge, result.ForgeError = h.findLink(ctx, cloneURL)
	if c.Link == nil && mayBeURL(origin.Normalize(in.Body.CloneURL)) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"clone_url: %s; if it is a URL, start it with https://", result.ForgeError)
	}
	c.Forge = cmp.Or(c.Forge, origin.Forge(cloneURL))
	var refs RemoteRefs
	refs, result.RemoteError = h.readRemote(ctx, name, cloneURL, values, nil, c.Link)
	c.DefaultBranch = refs.DefaultBranch()
	applied, err := h.proposer.Propose(ctx, fsm.Command{AddRepo: &c})
	if err == nil {
		h.mirror(ctx, name, refs)
	}
	register := cmp.Or(in.Body.RegisterWebhook, new(in.Body.Settings[settings.Poll] == ""))
	if err == nil && c.Link != nil && *register {
		result.ForgeError = webhookSync{repoChangeHandler: h, name: name, applied: &applied}.run(ctx, true)
	}
	return h.respond(ctx, name, in.origin, result, applied, err)
}

func (h *repoChangeHandler) change(ctx context.Context, in *struct {
	OriginInput
	RepoPathInput
	Body RepoChange
},
) (*repoResultOutput, error) {
	r, p := visibleRepo(ctx, in.Repo)
	if p != nil {
		return nil, p
	}
	c := fsm.ChangeRepo{Name: r.Name, CloneURL: origin.Normalize(in.Body.CloneURL), Unset: in.Body.Unset, By: callerOf(ctx).Name}
	if c.CloneURL != "" {
		if p := h.checkRepo(ctx, r.Name, c.CloneURL); p != nil {
			return nil, p
		}
	}
	cloneURL := cmp.Or(c.CloneURL, r.CloneURL)
	if p := checkWebhookRequest(stateOf(ctx), cloneURL, in.Body.RepoOptions); p != nil {
		return nil, p
	}
	values, secret, err := h.repoSettings(ctx, r.Name, cloneURL, in.Body.RepoOptions, c.Unset)
	if err != nil {
		return nil, err
	}
	result := RepoResult{WebhookSecret: secret}
	c.Set, result.ForgeError = values, h.relink(ctx, r, &c, in.Body.RepoOptions)
	var refs RemoteRefs
	if cloneURL != "" && affectsRemote(&c) {
		refs, result.RemoteError = h.readRemote(ctx, r.Name, cloneURL, c.Set, c.Unset, c.Link)
		c.DefaultBranch = refs.DefaultBranch()
	}
	applied, err := h.proposer.Propose(ctx, fsm.Command{ChangeRepo: &c})
	if err == nil {
		h.mirror(ctx, r.Name, refs)
	}
	if register, ok := webhookChange(r, &c, in.Body.RepoOptions); ok && err == nil {
		webhook := webhookSync{
			repoChangeHandler: h, name: r.Name, old: r, applied: &applied, requested: in.Body.RegisterWebhook != nil,
		}
		result.ForgeError = cmp.Or(result.ForgeError, webhook.run(ctx, register))
	}
	result.Warning = describeReplacement(h.state.State(), r)
	return h.respond(ctx, r.Name, in.origin, result, applied, err)
}

// mirror starts the mirror of a repository whose remote has listed refs.
func (h *repoChangeHandler) mirror(ctx context.Context, name string, refs RemoteRefs) {
	if len(refs) > 0 && h.startMirror != nil {
		h.startMirror(ctx, name, refs[0].SHA)
	}
}

func (h *repoChangeHandler) rename(ctx context.Context, in *struct {
	OriginInput
	RepoPathInput
	Body RepoRename
},
) (*repoResultOutput, error) {
	r, p := visibleRepo(ctx, in.Repo)
	if p != nil {
		return nil, p
	}
	name := strings.TrimSpace(in.Body.Name)
	pushed := fsm.Commit{Repo: name, Bundle: strings.Repeat("1", 64), Holders: []fsm.NodeID{"node"}} // has no URL to check
	if p := h.checkSource(pushed); p != nil {
		return nil, p
	}
	if name == r.Name {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "name: the repository is already named %s", name)
	}
	renamer := repos.Renamer{State: h.state.State, Sealer: h.sealer, Opener: h.views.opener, Proposer: h.proposer}
	applied, err := renamer.Rename(ctx, fsm.RenameRepo{From: r.Name, To: name, By: callerOf(ctx).Name})
	return h.respond(ctx, name, in.origin, RepoResult{}, applied, err)
}

func (h *repoChangeHandler) clear(ctx context.Context, in *struct {
	RepoPathInput
	Body RepoClear
},
) (*indexOutput, error) {
	r, p := visibleRepo(ctx, in.Repo)
	if p != nil {
		return nil, p
	}
	if in.Body == (RepoClear{}) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "set caches, results or both to true")
	}
	c := fsm.ClearRepo{Name: r.Name, Caches: in.Body.Caches, Results: in.Body.Results, By: callerOf(ctx).Name}
	applied, err := h.proposer.Propose(ctx, fsm.Command{ClearRepo: &c})
	if err != nil {
		return nil, h.repoProblem(r.Name, err)
	}
	return &indexOutput{Index: applied.Index}, nil
}

func (h *repoChangeHandler) remove(ctx context.Context, in *struct{ RepoPathInput }) (*repoRemovalOutput, error) {
	r, p := visibleRepo(ctx, in.Repo)
	if p != nil {
		return nil, p
	}
	if err := cmp.Or(checkNameRelease(ctx, r.Name), checkUnsetAll(ctx, in.Repo)); err != nil {
		return nil, err
	}
	applied, err := h.proposer.Propose(ctx, fsm.Command{RemoveRepo: &fsm.RemoveRepo{Name: in.Repo, By: callerOf(ctx).Name}})
	if err != nil {
		return nil, h.repoProblem(in.Repo, err)
	}
	out := &repoRemovalOutput{Index: applied.Index}
	if hasWebhook(r) {
		if err := h.removeWebhook(ctx, r); err != nil {
			out.Warning = err.Error()
			h.log.Warn("the webhook of a removed repository remains at its forge", "repo", r.Name, "error", err)
		}
	}
	return out, nil
}

// respond returns the repository as it is after a command, or the command's error.
func (h *repoChangeHandler) respond(ctx context.Context, name, requestOrigin string, result RepoResult,
	applied fsm.Result, err error,
) (*repoResultOutput, error) {
	if err != nil {
		return nil, h.repoProblem(name, err)
	}
	var p *Problem
	if result.Repo, p = h.views.details(context.WithValue(ctx, stateKey, h.state.State()), name, requestOrigin); p != nil {
		return nil, p
	}
	return &repoResultOutput{Index: applied.Index, Body: result}, nil
}

func (h *repoChangeHandler) repoProblem(name string, err error) *Problem {
	switch {
	case errors.Is(err, fsm.ErrUnknownRepo):
		return repoNotFound(name)
	case errors.Is(err, fsm.ErrRepoExists):
		return problem(http.StatusConflict, CodeConflict, "%s; choose another name, or remove that repository first", err)
	case errors.Is(err, fsm.ErrRepoBusy):
		return problem(http.StatusConflict, CodeConflict, "%s; wait for it, or stop it with `narwhal cancel`", err)
	case errors.Is(err, fsm.ErrRepoChanged):
		return problem(http.StatusConflict, CodeConflict, "%s; try again", err)
	case errors.Is(err, repos.ErrUnreadable):
		return problem(http.StatusConflict, CodeConflict, "%s", err)
	}
	return h.asProblem(err)
}

// checkSource validates the name and the source of c by the rules for builds.
func (h *repoChangeHandler) checkSource(c fsm.Commit) *Problem {
	c.SHA, c.Ref, c.Event = strings.Repeat("1", 40), "refs/heads/main", fsm.EventManual
	if err := h.checkCommit(c); err != nil {
		return problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", strings.TrimPrefix(err.Error(), "bad commit: "))
	}
	return nil
}

// checkCloneURL validates a normalized clone URL by the rules for builds.
func (h *repoChangeHandler) checkCloneURL(cloneURL string) *Problem {
	u, err := url.Parse(cloneURL)
	if err != nil || u.Scheme == "" || u.Opaque != "" { // not quoted, because it may contain a password
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"clone_url: use a git URL such as https://github.com/acme/api.git or git@github.com:acme/api.git; "+
				"a path such as acme/api needs `narwhal forge connect` first")
	}
	if _, hasPassword := u.User.Password(); hasPassword {
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"clone_url must not contain credentials; pass them with --credentials-file (the setting clone-credentials)")
	}
	p := h.checkSource(fsm.Commit{Repo: "name", CloneURL: cloneURL})
	if p != nil {
		if reason, _, isProtocol := strings.Cut(p.Detail, "; write SSH URLs"); isProtocol {
			p.Detail = reason + "; the setting allow-protocol lists them"
		}
	}
	return p
}

// checkRepo rejects an invalid name or URL, and a URL that the caller may not use for the repository. A scoped token
// has the same choice of URLs as for a build.
func (h *repoChangeHandler) checkRepo(ctx context.Context, name, cloneURL string) *Problem {
	c := fsm.Commit{Repo: name, CloneURL: cloneURL}
	if p := cmp.Or(h.checkCloneURL(cloneURL), h.checkSource(c)); p != nil {
		return p
	}
	caller, state := callerOf(ctx), stateOf(ctx)
	if !caller.CanSee(name) {
		return outOfScope(ctx, name)
	}
	if !caller.ClusterWide() {
		sender := origin.Sender{Token: caller.Name, ExistingRepoOnly: !origin.PathMatchesRepo(c)}
		if err := origin.Check(state, c, sender); err != nil {
			return problem(http.StatusForbidden, CodeForbidden, "%s", err)
		}
	}
	for r := range state.Repos() {
		if r.Name != name && origin.HasTrustedURL(r) && origin.Same(cloneURL, r.CloneURL, r.Name) {
			return problem(http.StatusConflict, CodeConflict,
				"%.200q is the URL of repository %s: use that name, or rename it with `narwhal repo rename`", cloneURL, r.Name)
		}
	}
	return nil
}

// visibleRepo returns the record of a repository that the caller may see.
func visibleRepo(ctx context.Context, name string) (*fsm.Repo, *Problem) {
	state, caller := stateOf(ctx), callerOf(ctx)
	if r, ok := state.Repo(name); ok && caller.CanSee(name) {
		return r, nil
	}
	if r, ok := state.RenamedRepo(name); ok && caller.CanSee(r.Name) {
		return nil, problem(http.StatusNotFound, CodeNotFound, "repository %s was renamed to %s: use that name", name, r.Name)
	}
	return nil, hiddenOrRefused(ctx, name, repoNotFound(name))
}

func repoNotFound(name string) *Problem {
	return problem(http.StatusNotFound, CodeNotFound, "repository %.100q not found: add it with `narwhal repo add`", name)
}
