package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

const (
	// listRefsTimeout and readCommitTimeout together stay below the time that a client waits for a response.
	listRefsTimeout = 10 * time.Second
	maxListedRefs   = 500 // in a ResolvedRef
	maxNamedRefs    = 10  // in an error message
)

// ResolvedRef describes the build that a request without a SHA would start.
type ResolvedRef struct {
	Ref     string           `json:"ref" example:"refs/heads/main"`
	SHA     string           `json:"sha"`
	Message string           `json:"message,omitempty"`
	Author  string           `json:"author,omitempty"`
	Inputs  []pipeline.Input `json:"inputs" doc:"Inputs that the pipeline file of the commit declares, in file order"`
	Warning string           `json:"warning,omitempty" doc:"Why the pipeline file could not be read. If set, the inputs are unknown"`
	Refs    []string         `json:"refs" doc:"Names of the remote's branches and tags, at most 500"`

	Workflows     []Workflow `json:"workflows,omitempty" doc:"The commit's workflows, if the repository runs workflows"`
	OnlyWorkflows bool       `json:"only_workflows,omitempty" doc:"The commit has workflows and no pipeline file, but the setting workflows is off"`
}

// refResolver completes requests to start a build from the repository's record and its remote.
type refResolver struct {
	refs    RefLister
	commits *commitReader
}

func (rr *refResolver) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "resolve-ref", Method: http.MethodGet, Path: prefix + "/resolve", Tags: []string{"builds"},
		Summary:     "Get the commit of a branch or tag, and the inputs that it declares",
		Description: "Queries the repository's remote.", Middlewares: reg.routed(onReplica),
	}, rr.showRef)
}

func (rr *refResolver) showRef(ctx context.Context, in *struct {
	ReadInput
	Repo string `query:"repo" required:"true" minLength:"1" maxLength:"1024"`
	Ref  string `query:"ref" maxLength:"1024" doc:"Branch or tag; the default branch if absent"`
},
) (*struct{ Body ResolvedRef }, error) {
	repo, err := startableRepo(ctx, requestedRepo(ctx, stateOf(ctx), in.Repo))
	if err != nil {
		return nil, err
	}
	head, refs, err := rr.resolve(ctx, repo, in.Ref)
	if err != nil {
		return nil, err
	}
	info := rr.commits.read(ctx, fsm.Commit{Repo: repo.Name, CloneURL: repo.CloneURL, SHA: head.SHA, Ref: head.Ref})
	return &struct{ Body ResolvedRef }{ResolvedRef{
		Ref: head.Ref, SHA: head.SHA, Message: info.Message, Author: info.Author, Warning: info.FileError,
		Inputs: append([]pipeline.Input{}, info.Inputs...), Refs: refs.names(maxListedRefs),
		Workflows: info.Workflows, OnlyWorkflows: info.OnlyWorkflows,
	}}, nil
}

// startableRepo returns a repository that the caller may see and that has a remote.
func startableRepo(ctx context.Context, name string) (*fsm.Repo, error) {
	if !callerOf(ctx).CanSee(name) {
		return nil, outOfScope(ctx, name)
	}
	repo, ok := stateOf(ctx).Repo(name)
	switch {
	case !ok && stateOf(ctx).Version() < stateversion.Repos:
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"sha and clone_url are required until all nodes are upgraded")
	case !ok:
		return nil, repoNotFound(name)
	case repo.CloneURL == "":
		return nil, problem(http.StatusConflict, CodeConflict,
			"repository %s has no clone URL: set one with `narwhal repo set --clone-url`, or use `narwhal push`", name)
	}
	return repo, nil
}

// resolve finds a branch or tag on a repository's remote, and also returns all its refs. An empty name means the
// default branch.
func (rr *refResolver) resolve(ctx context.Context, repo *fsm.Repo, name string) (RemoteHead, RemoteRefs, error) {
	state := stateOf(ctx)
	ctx, cancel := context.WithTimeout(ctx, listRefsTimeout)
	defer cancel()
	refs, err := rr.refs.OfRepo(ctx, state, repo)
	if err != nil {
		if ctx.Err() != nil {
			err = errors.New("no response within " + listRefsTimeout.String())
		}
		return RemoteHead{}, nil, problem(http.StatusBadGateway, CodeRemoteFailed,
			"cannot read the remote of %s: %s", repo.Name, err)
	}
	if name == "" {
		name = state.DefaultRef(repo.Name)
		if _, set := state.Setting(repo.Name, settings.DefaultBranch); !set && refs.DefaultBranch() != "" {
			name = "refs/heads/" + refs.DefaultBranch() // newer than the record
		}
	}
	head, err := refs.find(repo.Name, name)
	return head, refs, err
}

// find returns the ref with a full or short name.
func (refs RemoteRefs) find(repo, name string) (RemoteHead, error) {
	found := slices.DeleteFunc(slices.Clone(refs), func(h RemoteHead) bool {
		return h.Ref != name && (shortRef(h.Ref) != name || strings.HasPrefix(name, "refs/"))
	})
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return RemoteHead{}, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"%q is both a branch and a tag of %s: use %s or %s", name, repo, found[0].Ref, found[1].Ref)
	case len(refs) == 0:
		return RemoteHead{}, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"the remote of %s has no branches or tags: check its clone URL, or push a commit first", repo)
	}
	known := strings.Join(refs.names(maxNamedRefs), ", ")
	if len(refs) > maxNamedRefs {
		known += ", …"
	}
	return RemoteHead{}, problem(http.StatusUnprocessableEntity, CodeInvalid,
		"%s has no branch or tag %.100q: its remote has %s", repo, name, known)
}

// names returns the short names of the first limit refs.
func (refs RemoteRefs) names(limit int) []string {
	names := make([]string, min(len(refs), limit))
	for i := range names {
		names[i] = shortRef(refs[i].Ref)
	}
	return names
}

func shortRef(ref string) string {
	c := fsm.Commit{Ref: ref}
	return cmp.Or(c.Branch(), c.Tag(), ref)
}

// startFromRepo starts a build for a request that lacks the SHA or the clone URL, or names a workflow. It rejects
// invalid inputs if it can read the pipeline file in time. Otherwise the plan job reports them.
func (h *buildHandler) startFromRepo(ctx context.Context, add fsm.AddBuild) (*buildOutput, error) {
	c := add.Commit
	repo, err := startableRepo(ctx, c.Repo)
	if err != nil {
		return nil, err
	}
	if c.CloneURL != "" {
		if p := h.checkOrigin(ctx, c); p != nil {
			return nil, p
		}
	}
	c.CloneURL = repo.CloneURL
	if c.SHA == "" || !strings.HasPrefix(c.Ref, "refs/") {
		head, _, err := h.resolver.resolve(ctx, repo, c.Ref)
		if err != nil {
			return nil, err
		}
		if first, ok := h.state.State().BuildByKey(add.Key); ok {
			head.SHA = first.Commit.SHA // the client has repeated its request, and the ref may have moved since
		}
		c.Ref, c.SHA = head.Ref, cmp.Or(c.SHA, head.SHA)
	}
	c = withShortText(manualCommit(c))
	if p := cmp.Or(applyWhenEvent(stateOf(ctx), &c), applyWorkflow(stateOf(ctx), &c)); p != nil {
		return nil, p
	}
	if err := errors.Join(h.checkCommit(c), checkInputs(add.Inputs)); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	info := h.resolver.commits.read(ctx, c)
	if err := info.checkStart(c.Workflow, add.Inputs); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s at %s: %s", c.Repo, shortRef(c.Ref), err)
	}
	c.Message, c.Author = cmp.Or(c.Message, info.Message), cmp.Or(c.Author, info.Author)
	add.Commit = c
	return h.proposeBuild(ctx, add)
}
