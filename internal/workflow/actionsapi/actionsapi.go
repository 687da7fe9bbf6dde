// Package actionsapi responds on the leader to the requests of jobs for the part of GitHub's REST API below /actions/:
// runs, their jobs and artifacts, workflows, and dispatches. Package apiproxy receives them inside the job.
//
// Invariant: a response has only builds of the job's repository, within fsm.State.RunGrant. A request that names one of
// narwhal's IDs never goes to the forge.
//
// Start reading at Service.Serve.
package actionsapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// firstID is above the IDs of forges, and below those of narwhal's runs, jobs, workflows and artifacts.
const firstID = 1_000_000_000_000

// Service serves the requests of running jobs. Its zero value knows only a job's own run, as for `narwhal run`.
type Service struct {
	History *history.Store
	URL     string // of the web UI; may be empty

	// Workflows returns the names of the workflows on a repository's default branch, by file name.
	Workflows func(ctx context.Context, s *fsm.State, repo string) (map[string]string, error)
	// Resolve completes a commit that has Repo, Ref and Workflow, and checks the inputs.
	Resolve func(ctx context.Context, s *fsm.State, c fsm.Commit, inputs map[string]string) (fsm.Commit, error)
	Propose func(context.Context, fsm.Command) (fsm.Result, error)
}

// Response is the leader's response to the job's node.
type Response struct {
	channel.APIResponse
	// Archive contains Download, unless the job itself has uploaded that.
	Archive *fsm.Blob `json:"archive,omitempty"`
}

// call is one request with its job.
type call struct {
	*Service
	request  channel.APIRequest
	query    url.Values
	response Response

	state *fsm.State
	view  *history.View
	build *fsm.Build
	job   *fsm.Job
	grant grant.Runs[*fsm.Build]
	site  origin.Site
	now   time.Time
}

// errForge is returned for a request about the forge's own runs.
var errForge = errors.New("the request is for the forge")

// statusError is an error for the job's client.
type statusError struct {
	status  int
	message string
}

func (e statusError) Error() string { return e.message }

func errorf(status int, format string, args ...any) error {
	return statusError{status, fmt.Sprintf(format, args...)}
}

// Serve responds to a request of a job's current attempt. After an error, the caller may repeat the request.
func (s *Service) Serve(ctx context.Context, state *fsm.State, j *fsm.Job, request channel.APIRequest) (Response, error) {
	b, _ := state.Build(j.ID.Build)
	c := &call{
		Service: s, request: request, state: state, view: s.History.View(ctx, state), build: b, job: j,
		grant: state.RunGrant(b, j), site: origin.SiteOf(state, b.Commit), now: time.Now(),
	}
	c.query, _ = url.ParseQuery(request.Query) // it keeps the valid parameters

	err := c.route(ctx)
	if c.view.Err() != nil {
		err = errorf(http.StatusServiceUnavailable, "cannot read the build history: %v", c.view.Err())
	}

	if e, ok := errors.AsType[statusError](err); ok {
		return Response{APIResponse: channel.APIError(e.status, "%s", e.message)}, nil
	}
	if errors.Is(err, errForge) {
		err = nil
	}
	return c.response, err
}

func (c *call) route(ctx context.Context) error {
	collection, rest, _ := strings.Cut(strings.TrimSuffix(c.request.Path, "/"), "/")
	name, rest, _ := strings.Cut(rest, "/")
	id, _ := strconv.ParseUint(name, 10, 64) // 0 is no ID

	switch {
	case name == "":
		return c.serveCollection(ctx, collection)
	case collection == "workflows":
		return c.serveWorkflow(ctx, name, rest)
	case collection == "runs":
		return c.serveRun(id, rest)
	case id < firstID:
	case collection == "jobs":
		return c.serveJob(id, rest)
	case collection == "artifacts":
		return c.serveArtifact(id, rest)
	}
	return errForge
}

func (c *call) serveCollection(ctx context.Context, collection string) error {
	switch {
	case !c.runsWorkflows() || !c.isGet():
	case collection == "runs":
		return c.listRuns("")
	case collection == "artifacts":
		return c.listRepoArtifacts()
	case collection == "workflows":
		return c.listWorkflows(ctx)
	}
	return errForge
}

// runsWorkflows reports whether this cluster, and not the forge, has the runs of the repository's workflows.
func (c *call) runsWorkflows() bool { return c.Workflows != nil && c.state.RunsWorkflows(c.job.Repo) }

func (c *call) isGet() bool { return c.request.Method == http.MethodGet }

func (c *call) notServed() error {
	return errorf(http.StatusNotFound, "narwhal does not serve %.10s actions/%.200s; use its own CLI or API",
		c.request.Method, c.request.Path)
}

// checkRead returns an error unless the job may read other builds.
func (c *call) checkRead() error {
	if c.grant.NoRead == "" {
		return nil
	}
	return errorf(http.StatusForbidden, "the job cannot read other runs: %s", c.grant.NoRead)
}

// link returns the API's URL of a path below /actions/.
func (c *call) link(format string, args ...any) string {
	return c.request.URL + fmt.Sprintf(format, args...)
}

func respond[T any](c *call, body T) (err error) {
	c.response.Status = http.StatusOK
	c.response.Body, err = json.Marshal(body)
	return err
}

// GitHub's sizes of a page.
const (
	defaultPageSize = 30
	maxPageSize     = 100
)

// page returns the number of the requested page, from 1, and its size.
func (c *call) page() (number, size int) {
	parse := func(name string) int {
		n, _ := strconv.ParseUint(c.query.Get(name), 10, 16) // GitHub also ignores an invalid value
		return int(n)
	}
	return max(parse("page"), 1), min(cmp.Or(parse("per_page"), defaultPageSize), maxPageSize)
}

// respondWithPage responds with the requested page of a list, under key.
func respondWithPage[T, View any](c *call, key string, all []T, view func(T) View) error {
	number, size := c.page()
	views := []View{}
	for _, item := range all[min((number-1)*size, len(all)):min(number*size, len(all))] {
		views = append(views, view(item))
	}

	if number*size < len(all) {
		c.query.Set("page", strconv.Itoa(number+1))
		c.response.Link = "<" + c.link("%s?%s", c.request.Path, c.query.Encode()) + `>; rel="next"`
	}

	list, err := json.Marshal(views)
	if err != nil {
		return err
	}
	return respond(c, map[string]json.RawMessage{"total_count": []byte(strconv.Itoa(len(all))), key: list})
}
