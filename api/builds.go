package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/origin"
)

const (
	maxBody     = 1 << 20 // bytes of JSON
	bodyTimeout = 30 * time.Second
)

// buildHandler lists, creates, cancels and retries builds.
type buildHandler struct {
	*responder
	state       State
	proposer    *proposer
	checkCommit func(fsm.Commit) error
	resolver    *refResolver
}

func (h *buildHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-builds", Method: http.MethodGet, Path: prefix + "/builds", Tags: []string{"builds"},
		Summary: "List builds, newest first", Middlewares: reg.withETag(fromState),
	}, h.listBuilds)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-build", Method: http.MethodGet, Path: prefix + "/builds/{id}", Tags: []string{"builds"},
		Summary: "Get a build and its jobs", Middlewares: reg.withETag(fromState),
	}, h.showBuild)
	huma.Register(reg.api, huma.Operation{
		OperationID: "create-build", Method: http.MethodPost, Path: prefix + "/builds", Tags: []string{"builds"},
		DefaultStatus: http.StatusCreated,
		Summary:       "Start a build of a branch, tag or commit",
		Description: "For a known repository, only repo is required. Without sha, the server reads the commit of ref " +
			"from the repository's remote, and checks the inputs against its pipeline file.",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.createBuild)
	huma.Register(reg.api, huma.Operation{
		OperationID: "cancel-build", Method: http.MethodPost, Path: prefix + "/builds/{id}/cancel",
		Tags:    []string{"builds"},
		Summary: "Cancel a build",
		Description: "Waiting jobs are canceled immediately, and running jobs are stopped. " +
			"Repeating the request has no further effect, except that it also stops the cleanup jobs of workflows.",
		Middlewares: reg.routed(leaderWrite),
	}, h.cancelBuild)
	huma.Register(reg.api, huma.Operation{
		OperationID: "retry-build", Method: http.MethodPost, Path: prefix + "/builds/{id}/retry",
		Tags: []string{"builds"}, DefaultStatus: http.StatusCreated,
		Summary:     "Retry a build",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.retryBuild)
}

// ReadInput holds the consistency options that every read accepts. The router applies them. Like all structs that
// inputs embed, it is exported because huma ignores unexported embedded fields.
type ReadInput struct {
	Consistent bool   `query:"consistent" doc:"Read from the leader, after it has confirmed its leadership with a quorum"`
	Index      uint64 `query:"index" doc:"Wait until the state has reached this index, such as the X-Narwhal-Index of an earlier write"`
	Stale      bool   `query:"stale" doc:"Read the state of this node without waiting for it to catch up with the leader"`
}

type buildList struct {
	Body struct {
		Builds []Build `json:"builds"`
		Next   string  `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *buildHandler) listBuilds(ctx context.Context, in *struct {
	ReadInput
	PageInput
	BuildFilter
},
) (*buildList, error) {
	before, err := in.number()
	if err != nil {
		return nil, err
	}
	out := &buildList{}
	out.Body.Builds = []Build{}
	for b := range FindBuilds(ctx, in.BuildFilter, fsm.BuildID(before)) {
		if n := len(out.Body.Builds); n == in.Limit {
			out.Body.Next = strconv.FormatUint(uint64(out.Body.Builds[n-1].ID), 10)
			break
		}
		out.Body.Builds = append(out.Body.Builds, buildView(stateOf(ctx), b))
	}
	return out, nil
}

type buildInput struct {
	ReadInput
	ID fsm.BuildID `path:"id"`
}

type buildOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  Build
}

func (h *buildHandler) showBuild(ctx context.Context, in *buildInput) (*buildOutput, error) {
	state := stateOf(ctx)
	b, ok := state.Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}
	return &buildOutput{Index: state.Index(), Body: buildWithJobs(state, b)}, nil
}

func buildNotFound(id fsm.BuildID) *Problem {
	return problem(http.StatusNotFound, CodeNotFound,
		"build %d not found: it does not exist or is past its retention", id)
}

// NewBuild is a request to start a build manually.
type NewBuild struct {
	Repo     string `json:"repo" doc:"Repository name" example:"acme/api"`
	CloneURL string `json:"clone_url,omitempty" doc:"Git URL to fetch from. It is optional for a known repository, and the host and path must match the known URL" example:"https://github.com/acme/api.git"`
	SHA      string `json:"sha,omitempty" doc:"Commit SHA: 40 or 64 hexadecimal digits. If absent, the current commit of ref is built"`
	Ref      string `json:"ref,omitempty" example:"refs/heads/main" doc:"Git ref. Unless both sha and clone_url are given, it can be the short name of a branch or tag, and its default is the repository's default branch. A ref that is neither a branch nor a tag, such as refs/pull/7/head, is built like a pull request from a fork, without secrets"`
	Message  string `json:"message,omitempty"`
	Author   string `json:"author,omitempty"`
	Before   string `json:"before,omitempty" doc:"Base commit for the list of changed files. It is ignored for a ref that is protected or that a restriction lists"`

	Inputs   map[string]string `json:"inputs,omitempty" doc:"Values for the inputs that narwhal.yml or the workflow declares"`
	Event    fsm.Event         `json:"event,omitempty"`
	Workflow string            `json:"workflow,omitempty"`

	Rollback bool `json:"rollback,omitempty" doc:"Allow the jobs to deploy an older commit than the current one"`
}

// defaultRef is the ref of a request that has a SHA and a clone URL, but no ref.
const defaultRef = "refs/heads/main"

// TransformSchema implements huma.SchemaTransformer. It declares the default of ref. A struct tag would make huma
// also apply it to requests for the default branch.
func (NewBuild) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	// These fields were once required. The extension keeps them strings in generated Go clients, instead of pointers.
	for _, name := range []string{"sha", "clone_url"} {
		s.Properties[name].Extensions = map[string]any{"x-go-type-skip-optional-pointer": true}
	}
	s.Properties["ref"].Default, s.Properties["event"].Description = defaultRef, whenEventDoc
	s.Properties["workflow"].Description = workflowDoc
	return s
}

func (h *buildHandler) createBuild(ctx context.Context, in *struct {
	Idempotency
	Body NewBuild
},
) (*buildOutput, error) {
	b := in.Body
	b.Repo = requestedRepo(ctx, h.state.State(), b.Repo)
	add := fsm.AddBuild{Key: buildKey(ctx, h.state, in.Idempotency), Inputs: b.Inputs, Commit: fsm.Commit{
		Repo: b.Repo, CloneURL: b.CloneURL, SHA: b.SHA, Ref: b.Ref, Message: b.Message, Author: b.Author, Before: b.Before,
		WhenEvent: b.Event, Workflow: b.Workflow,
	}}
	add.Rollback = b.Rollback
	if b.SHA == "" || b.CloneURL == "" || b.Workflow != "" {
		return h.startFromRepo(ctx, add)
	}
	add.Commit.Ref = cmp.Or(b.Ref, defaultRef)
	add.Commit = manualCommit(add.Commit)
	if p := applyWhenEvent(stateOf(ctx), &add.Commit); p != nil {
		return nil, p
	}
	return h.addBuild(ctx, add)
}

// pullRef matches the refs under which forges store pull requests.
var pullRef = lazyregexp.New(`^refs/(?:pull|merge-requests)/([0-9]{1,9})/`)

// manualCommit sets the event of a commit that a request names, and marks its ref as unverified.
// A ref that is neither a branch nor a tag can hold untrusted code, so it is built as a
// pull request from a fork.
func manualCommit(c fsm.Commit) fsm.Commit {
	c.Event, c.Unverified = fsm.EventManual, true
	if c.Branch() == "" && c.Tag() == "" {
		c.Event, c.Fork = fsm.EventPullRequest, true
		if found := pullRef.FindStringSubmatch(c.Ref); found != nil {
			c.PullRequest, _ = strconv.Atoi(found[1]) // the pattern matches only digits
		}
	}
	return c
}

// addBuild validates and proposes a build.
func (h *buildHandler) addBuild(ctx context.Context, c fsm.AddBuild) (*buildOutput, error) {
	if !callerOf(ctx).CanSee(c.Commit.Repo) {
		return nil, outOfScope(ctx, c.Commit.Repo)
	}
	if c.RetryOf == 0 {
		c.Commit = withShortText(c.Commit)
		if err := errors.Join(h.checkCommit(c.Commit), checkInputs(c.Inputs)); err != nil {
			return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
		}
		if p := h.checkOrigin(ctx, c.Commit); p != nil {
			return nil, p
		}
	}
	return h.proposeBuild(ctx, c)
}

// unfinishedAdvice returns what to do instead of a retry that an unfinished build has refused.
func unfinishedAdvice(s *fsm.State, c *fsm.AddBuild) string {
	j, ok := s.Job(fsm.JobID{Build: c.RetryOf, Seq: c.RetryJob})
	if !ok || c.RetryJob == 0 || j.Status != fsm.Held {
		return "wait and try again, or retry the whole build"
	}

	command := fsm.ApproveCommand(j.ID.String(), "")
	if c.Rollback {
		command += " --rollback"
	}
	return "to start it, run `" + command + "`"
}

// proposeBuild proposes a build in the caller's name, and returns the build that was created or already existed.
func (h *buildHandler) proposeBuild(ctx context.Context, c fsm.AddBuild) (*buildOutput, error) {
	if err := checkDoctorRepo(ctx, h.state.State(), c.Commit.Repo); err != nil {
		return nil, err
	}
	c.By = startedBy(ctx, h.state.State())
	result, err := h.proposer.Propose(ctx, fsm.Command{AddBuild: &c})
	switch {
	case errors.Is(err, fsm.ErrNotRunnable):
		return nil, problem(http.StatusConflict, CodeConflict,
			"cannot retry job %s: %s; retry a job that it depends on, or the whole build",
			fsm.JobID{Build: c.RetryOf, Seq: c.RetryJob}, err)
	case errors.Is(err, fsm.ErrNoCheckpoint):
		return nil, problem(http.StatusConflict, CodeConflict,
			"cannot retry job %s from that step: %s; retry the whole job instead",
			fsm.JobID{Build: c.RetryOf, Seq: c.RetryJob}, err)
	case errors.Is(err, fsm.ErrUnknownBuild):
		return nil, problem(http.StatusConflict, CodeConflict,
			"cannot load the jobs of build %d from the history: try again, or retry the whole build", c.RetryOf)
	case errors.Is(err, fsm.ErrUnfinished):
		return nil, problem(http.StatusConflict, CodeConflict,
			"cannot retry jobs of build %d now: %s; %s", c.RetryOf, err, unfinishedAdvice(h.state.State(), &c))
	case errors.Is(err, fsm.ErrNoneFailed) && c.RetryRun != "":
		return nil, problem(http.StatusConflict, CodeConflict,
			"%s has no failed jobs in build %d: retry all its jobs instead", c.RetryRun, c.RetryOf)
	case errors.Is(err, fsm.ErrNoneFailed):
		return nil, problem(http.StatusConflict, CodeConflict,
			"build %d has no failed jobs: retry the whole build instead", c.RetryOf)
	case err != nil:
		return nil, h.asProblem(err)
	}
	state := withArchived(ctx, h.state.State(), result.Build)
	b, ok := state.Build(result.Build)
	if !ok {
		return nil, buildNotFound(result.Build)
	}
	inSameBuild := b.ID == c.RetryOf && b.Key != c.Key
	if result.Known && !inSameBuild && !matchesRequest(state, b, &c) {
		return nil, problem(http.StatusConflict, CodeConflict,
			"the Idempotency-Key was already used for build %d, which has a different commit or inputs: use a new key", b.ID)
	}
	out := &buildOutput{Index: result.Index, Body: buildWithJobs(state, b)}
	out.Body.Warnings = append(out.Body.Warnings, expectedRefusals(state, b, &c)...)
	return out, nil
}

// checkOrigin rejects a clone URL that does not belong to the repository, because the nodes can read other
// repositories too. A scoped token can create a repository only from a URL that contains the repository's name.
func (h *buildHandler) checkOrigin(ctx context.Context, c fsm.Commit) *Problem {
	if c.Bundle != "" {
		return nil
	}
	scoped := !callerOf(ctx).ClusterWide()
	from := origin.Sender{Token: callerOf(ctx).Name, ExistingRepoOnly: scoped && !origin.PathMatchesRepo(c)}
	err := origin.Check(h.state.State(), c, from)
	switch {
	case err == nil:
		return nil
	case scoped:
		return problem(http.StatusForbidden, CodeForbidden, "%s", err)
	}
	return problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
}

// matchesRequest reports whether the existing build b is the build that c requests.
func matchesRequest(s *fsm.State, b *fsm.Build, c *fsm.AddBuild) bool {
	scheduled := b.Commit.Event == fsm.EventSchedule && c.Commit.Event == fsm.EventSchedule // it follows its branch
	if b.Commit.Repo != c.Commit.Repo || b.Commit.SHA != c.Commit.SHA && !scheduled || b.Commit.Ref != c.Commit.Ref ||
		b.RetryOf != c.RetryOf || b.RetryJob != c.RetryJob || b.FromStep != c.FromStep ||
		b.Commit.WhenEvent != c.Commit.WhenEvent || b.Commit.Workflow != c.Commit.Workflow || !maps.Equal(b.Inputs, c.Inputs) {
		return false
	}
	if b.RetryRun != c.RetryRun || b.Debug != c.Debug {
		return false
	}
	if c.RetryJob != 0 || c.RetryRun != "" {
		return b.RetryRunFailed == (c.RetryRun != "" && c.Failed)
	}
	// A rerun of failed jobs reuses the plan, unless the plan itself failed.
	plan, ok := s.Job(fsm.JobID{Build: b.ID})
	if reused := b.Replans || ok && plan.TakenFrom != nil; reused == c.Failed {
		return true
	}
	originalPlan, ok := s.Job(fsm.JobID{Build: c.RetryOf})
	return c.Failed && !(ok && originalPlan.Status == fsm.Passed)
}

// Limits on inputs, which are stored with the build.
const (
	maxInputs     = 100
	maxInputName  = 100
	maxInputValue = 4 << 10 // bytes
)

// checkInputs checks the size of inputs. Whether the pipeline file declares them is checked during planning.
func checkInputs(inputs map[string]string) error {
	if len(inputs) > maxInputs {
		return fmt.Errorf("inputs: got %d, the maximum is %d", len(inputs), maxInputs)
	}
	for name, value := range inputs {
		switch {
		case name == "" || len(name) > maxInputName:
			return fmt.Errorf("inputs: name has %d bytes, must have 1 to %d", len(name), maxInputName)
		case len(value) > maxInputValue:
			return fmt.Errorf("inputs.%s: value has %d bytes, the maximum is %d", name, len(value), maxInputValue)
		}
	}
	return nil
}
