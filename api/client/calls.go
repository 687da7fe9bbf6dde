package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
)

const prefix = "/api/v1"

// Filter selects the builds or jobs to list. Zero fields are ignored.
type Filter struct {
	Before fsm.BuildID
	Limit  int // 1 to 200, 50 by default
	Status fsm.Status
	Repo   string      // builds only
	Branch string      // builds only
	Event  fsm.Event   // builds only
	Author string      // builds only: part of the author's name
	Text   string      // builds only: part of the commit message or author, or a SHA prefix
	Node   string      // jobs only: node ID or name
	Build  fsm.BuildID // jobs only

	Workflow     string // builds only: path, file name or name; Status then applies to its run
	PullRequests bool   // builds only: Branch also selects the pull requests from that branch
}

func (f Filter) query() url.Values {
	q := url.Values{}
	set := func(key, value string) {
		if value != "" && value != "0" {
			q.Set(key, value)
		}
	}
	set("cursor", formatID(f.Before))
	set("limit", strconv.Itoa(f.Limit))
	set("status", string(f.Status))
	set("repo", f.Repo)
	set("branch", f.Branch)
	set("event", string(f.Event))
	set("author", f.Author)
	set("q", f.Text)
	set("workflow", f.Workflow)
	if f.PullRequests {
		q.Set("pull_requests", "true")
	}
	set("node", f.Node)
	set("build", formatID(f.Build))
	return q
}

func formatID(id fsm.BuildID) string { return strconv.FormatUint(uint64(id), 10) }

func get[T any](ctx context.Context, c *Client, path string, query url.Values) (T, error) {
	var out T
	err := c.call(ctx, &request{method: http.MethodGet, path: prefix + path, query: query}, &out)
	return out, err
}

func post[T any](ctx context.Context, c *Client, path, key string) (T, error) {
	var out T
	err := c.call(ctx, &request{method: http.MethodPost, path: prefix + path, key: key}, &out)
	return out, err
}

// postJSON is like post, with a JSON body.
func postJSON[T any](ctx context.Context, c *Client, path, key string, payload any) (T, error) {
	var out T
	body, size, err := jsonBody(payload)
	if err != nil {
		return out, err
	}
	err = c.call(ctx, &request{
		method: http.MethodPost, path: prefix + path, key: key, contentType: "application/json", body: body, size: size,
	}, &out)
	return out, err
}

// BuildList is a page of builds.
type BuildList struct {
	Builds []api.Build `json:"builds"`
	Next   fsm.BuildID `json:"next,omitempty,string"` // Filter.Before for the next page; 0 on the last page
}

// Builds lists builds, newest first.
func (c *Client) Builds(ctx context.Context, f Filter) (BuildList, error) {
	return get[BuildList](ctx, c, "/builds", f.query())
}

// Inputs returns the inputs that a build's pipeline file declares.
func (c *Client) Inputs(ctx context.Context, id fsm.BuildID) (api.DeclaredInputs, error) {
	return get[api.DeclaredInputs](ctx, c, fmt.Sprintf("/builds/%d/inputs", id), nil)
}

// PipelineFile returns the pipeline file of a build. It does not retry, because the nodes may have evicted the commit.
func (c *Client) PipelineFile(ctx context.Context, id fsm.BuildID) (api.PipelineFile, error) {
	var out api.PipelineFile
	err := c.call(ctx, &request{
		method: http.MethodGet, path: prefix + "/builds/" + formatID(id) + "/pipeline", noRetry: true,
	}, &out)
	return out, err
}

// TryInputs is like Inputs, but does not retry if the inputs are temporarily unavailable.
func (c *Client) TryInputs(ctx context.Context, id fsm.BuildID) (api.DeclaredInputs, error) {
	var out api.DeclaredInputs
	err := c.call(ctx, &request{
		method: http.MethodGet, path: prefix + "/builds/" + formatID(id) + "/inputs", noRetry: true,
	}, &out)
	return out, err
}

// Build returns a build with its jobs.
func (c *Client) Build(ctx context.Context, id fsm.BuildID) (api.Build, error) {
	return get[api.Build](ctx, c, "/builds/"+formatID(id), nil)
}

// BuildConsistent is like Build, but linearizable: the leader serves it after a majority has confirmed its
// leadership. The result is at least as new as any earlier read by any client.
func (c *Client) BuildConsistent(ctx context.Context, id fsm.BuildID) (api.Build, error) {
	return get[api.Build](ctx, c, "/builds/"+formatID(id), url.Values{"consistent": {"true"}})
}

// CreateBuild starts a build of a commit. key is an idempotency key from NewKey.
func (c *Client) CreateBuild(ctx context.Context, b api.NewBuild, key string) (api.Build, error) {
	return postJSON[api.Build](ctx, c, "/builds", key, b)
}

// CancelBuild cancels a build.
func (c *Client) CancelBuild(ctx context.Context, id fsm.BuildID) (api.Build, error) {
	return post[api.Build](ctx, c, "/builds/"+formatID(id)+"/cancel", NewKey())
}

// CancelRun cancels one workflow of a build. It first reads the build, because a node of an earlier release would
// cancel all of it.
func (c *Client) CancelRun(ctx context.Context, id fsm.BuildID, workflow string) (api.Build, error) {
	b, err := c.Build(ctx, id)
	if err != nil {
		return b, err
	}
	if workflow == "" || len(b.Runs) == 0 {
		return b, fmt.Errorf("build %d has no run of the workflow %q: cancel the whole build, or one job", id, workflow)
	}

	var out api.Build
	err = c.call(ctx, &request{
		method: http.MethodPost, path: prefix + "/builds/" + formatID(id) + "/cancel", key: NewKey(),
		query: url.Values{"workflow": {workflow}},
	}, &out)
	return out, err
}

// RetryBuild starts a new build of the same commit. key is an idempotency key from NewKey.
func (c *Client) RetryBuild(ctx context.Context, id fsm.BuildID, key string) (api.Build, error) {
	return post[api.Build](ctx, c, "/builds/"+formatID(id)+"/retry", key)
}

// RetryBuildWith is like RetryBuild, but can change the inputs, or run only some jobs.
func (c *Client) RetryBuildWith(ctx context.Context, id fsm.BuildID, opts api.Retry, key string) (api.Build, error) {
	return postJSON[api.Build](ctx, c, "/builds/"+formatID(id)+"/retry", key, opts)
}

// JobList is a page of jobs.
type JobList struct {
	Jobs []api.Job   `json:"jobs"`
	Next fsm.BuildID `json:"next,omitempty,string"` // Filter.Before for the next page; 0 on the last page
}

// Jobs lists jobs, newest build first.
func (c *Client) Jobs(ctx context.Context, f Filter) (JobList, error) {
	return get[JobList](ctx, c, "/jobs", f.query())
}

// Job returns a job with its attempts.
func (c *Client) Job(ctx context.Context, id fsm.JobID) (api.Job, error) {
	return get[api.Job](ctx, c, "/jobs/"+id.String(), nil)
}

// Why returns the reasons why a job is not running.
func (c *Client) Why(ctx context.Context, id fsm.JobID) (api.Explanation, error) {
	return get[api.Explanation](ctx, c, "/jobs/"+id.String()+"/why", nil)
}

// Timeline returns the events of a build.
func (c *Client) Timeline(ctx context.Context, id fsm.BuildID) (api.Timeline, error) {
	return get[api.Timeline](ctx, c, "/builds/"+formatID(id)+"/timeline", nil)
}

// Audit lists the audit events whose sequence number is below before, or the newest events if before is 0.
func (c *Client) Audit(ctx context.Context, before uint64, limit int) (api.AuditLog, error) {
	q := url.Values{"limit": {strconv.Itoa(limit)}}
	if before > 0 {
		q.Set("cursor", strconv.FormatUint(before, 10))
	}
	return get[api.AuditLog](ctx, c, "/audit", q)
}

// Schedules lists the schedules of a repository, or of all repositories if repo is empty.
func (c *Client) Schedules(ctx context.Context, repo string) ([]api.Schedule, error) {
	return listAll(ctx, c, "/schedules", repoQuery(repo), func(page schedulePage) ([]api.Schedule, string) {
		return page.Schedules, page.Next
	})
}

type schedulePage struct {
	Schedules []api.Schedule `json:"schedules"`
	Next      string         `json:"next"`
}

// RemoveSchedules deletes the schedules of a branch.
func (c *Client) RemoveSchedules(ctx context.Context, repo, branch string) error {
	return c.remove(ctx, "/schedules", url.Values{"repo": {repo}, "branch": {branch}})
}

// HookFilter selects the incoming webhooks to list. Zero fields are ignored.
type HookFilter struct {
	Repo    string
	Outcome inbox.Status
	Limit   int // 1 to 200
}

// Hooks lists the incoming webhooks of all nodes, newest first.
func (c *Client) Hooks(ctx context.Context, f HookFilter) (api.DeliveryList, error) {
	q := url.Values{"limit": {strconv.Itoa(f.Limit)}}
	if f.Repo != "" {
		q.Set("repo", f.Repo)
	}
	if f.Outcome != "" {
		q.Set("outcome", string(f.Outcome))
	}
	return get[api.DeliveryList](ctx, c, "/hooks", q)
}

// Hook returns an incoming webhook with its body.
func (c *Client) Hook(ctx context.Context, id string) (api.DeliveryBody, error) {
	return get[api.DeliveryBody](ctx, c, "/hooks/"+url.PathEscape(id), nil)
}

// ReplayHook processes an incoming webhook again. If force is set, it starts a new build even if the commit has one.
// key is an idempotency key from NewKey.
func (c *Client) ReplayHook(ctx context.Context, id string, force bool, key string) (api.Delivery, error) {
	var out api.Delivery
	err := c.call(ctx, &request{
		method: http.MethodPost, path: prefix + "/hooks/" + url.PathEscape(id) + "/replay",
		query: url.Values{"force": {strconv.FormatBool(force)}}, key: key,
	}, &out)
	return out, err
}

// Nodes lists the nodes.
func (c *Client) Nodes(ctx context.Context) ([]api.Node, error) {
	return listAll(ctx, c, "/nodes", nil, func(page nodePage) ([]api.Node, string) { return page.Nodes, page.Next })
}

type nodePage struct {
	Nodes []api.Node `json:"nodes"`
	Next  string     `json:"next"`
}

// Drain stops scheduling new jobs on a node, identified by ID or name. Resume undoes it.
func (c *Client) Drain(ctx context.Context, node string) (api.Node, error) {
	return post[api.Node](ctx, c, "/nodes/"+url.PathEscape(node)+"/drain", NewKey())
}

// DrainWithin is like Drain, but jobs that are still running after d are stopped and rescheduled.
func (c *Client) DrainWithin(ctx context.Context, node string, d time.Duration) (api.Node, error) {
	var out api.Node
	err := c.call(ctx, &request{
		method: http.MethodPost, path: prefix + "/nodes/" + url.PathEscape(node) + "/drain",
		query: url.Values{"deadline": {d.String()}}, key: NewKey(),
	}, &out)
	return out, err
}

// Resume schedules jobs on a drained node again.
func (c *Client) Resume(ctx context.Context, node string) (api.Node, error) {
	return post[api.Node](ctx, c, "/nodes/"+url.PathEscape(node)+"/resume", NewKey())
}

// Crash kills a node's process for a drill, and keeps the node offline for at least down. The request is not
// retried.
func (c *Client) Crash(ctx context.Context, node string, down time.Duration) error {
	q := url.Values{"down": {down.String()}}
	resp, err := c.send(ctx, &request{
		method: http.MethodPost, path: prefix + "/nodes/" + url.PathEscape(node) + "/crash", query: q,
	}, 0)
	if err != nil {
		return fmt.Errorf("crash node %s: %w", node, err)
	}
	return resp.Body.Close()
}

// Leader returns the leader as known to the responding node.
func (c *Client) Leader(ctx context.Context) (api.LeaderView, error) {
	return get[api.LeaderView](ctx, c, "/leader", nil)
}

// Status returns the status of the cluster.
// If the node reaches no copy of the state, it returns both a status with NoState and the problem no_leader.
func (c *Client) Status(ctx context.Context) (api.Status, error) {
	return c.getStatus(ctx, url.Values{})
}

// StaleStatus is like Status, but the node does not wait for the leader's index.
func (c *Client) StaleStatus(ctx context.Context) (api.Status, error) {
	return c.getStatus(ctx, url.Values{"stale": {"true"}})
}

func (c *Client) getStatus(ctx context.Context, query url.Values) (api.Status, error) {
	query.Set("partial", "true")
	s, err := get[api.Status](ctx, c, "/status", query)
	if err == nil && s.NoState {
		return s, &api.Problem{
			Status: http.StatusServiceUnavailable, Code: api.CodeNoLeader,
			Detail: "the node reaches no leader and no voter: follow the advice of `narwhal status`",
		}
	}
	return s, err
}

// Left is the response to Leave.
type Left struct {
	Node fsm.NodeID `json:"node"`
	Left bool       `json:"left"`
}

// Leave permanently removes the responding node from its cluster.
func (c *Client) Leave(ctx context.Context) (Left, error) {
	return post[Left](ctx, c, "/leave", "")
}

// ReadLog copies the current contents of a job's log to w as text. Attempt 0 selects the current attempt. If the end
// of the log is unavailable, it copies the available part and then returns an error.
func (c *Client) ReadLog(ctx context.Context, job fsm.JobID, attempt int, w io.Writer) error {
	return c.readLog(ctx, job, attempt, "text", w)
}

// ReadLogLines is like ReadLog, but writes one JSON object per line.
func (c *Client) ReadLogLines(ctx context.Context, job fsm.JobID, attempt int, w io.Writer) error {
	return c.readLog(ctx, job, attempt, "ndjson", w)
}

func (c *Client) readLog(ctx context.Context, job fsm.JobID, attempt int, format string, w io.Writer) error {
	q := url.Values{"format": {format}}
	if attempt > 0 {
		q.Set("attempt", strconv.Itoa(attempt))
	}
	resp, err := c.send(ctx, &request{
		method: http.MethodGet, path: prefix + "/jobs/" + job.String() + "/logs", query: q,
	}, 0)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if _, err := io.Copy(w, resp.Body); err != nil {
		return fmt.Errorf("read log of job %s: %w", job, err)
	}
	if missing := cmp.Or(resp.Header.Get(api.HeaderMissing), resp.Trailer.Get(api.HeaderMissing)); missing != "" {
		return errors.New(missing)
	}
	return nil
}

// Push describes a commit that is uploaded in a git bundle.
type Push struct {
	Repo, SHA, Ref, Message, Author string
	Inputs                          []string // name=value
	Key                             string   // idempotency key from NewKey
	Size                            int64    // size of the bundle in bytes
	Bases                           []string // digests of the bundles whose objects this one omits; see PushBases
	// Event and Workflow are as in api.NewBuild.
	Event    fsm.Event
	Workflow string
	// Open returns the bundle from its start. It may be called several times.
	Open func() (io.ReadCloser, error)
}

// PushBases lists the earlier uploads of a repository whose objects a push may omit.
func (c *Client) PushBases(ctx context.Context, repo string) (api.PushBases, error) {
	var out api.PushBases
	err := c.call(ctx, &request{method: http.MethodGet, path: prefix + "/push/bases", query: url.Values{"repo": {repo}}}, &out)
	return out, err
}

// CreatePushBase asks for a base with history from a repository's remote. The result has one chain, or none.
func (c *Client) CreatePushBase(ctx context.Context, base api.NewPushBase) (api.PushBases, error) {
	return postJSON[api.PushBases](ctx, c, "/push/bases", "", base)
}

// Push uploads a bundle and starts a build of it. It returns once the bundle is stored on two nodes, or on the only
// node.
func (c *Client) Push(ctx context.Context, p Push) (api.PushResult, error) {
	q := url.Values{
		"repo": {p.Repo}, "sha": {p.SHA}, "ref": {p.Ref}, "message": {p.Message}, "author": {p.Author}, "input": p.Inputs,
		"base": p.Bases,
	}
	if p.Event != "" {
		q.Set("event", string(p.Event))
	}
	if p.Workflow != "" {
		q.Set("workflow", p.Workflow)
	}
	var out api.PushResult
	err := c.call(ctx, &request{
		method: http.MethodPost, path: prefix + "/push", query: q, key: p.Key,
		contentType: "application/octet-stream", body: p.Open, size: p.Size,
	}, &out)
	ignored := ""
	switch {
	case p.Workflow != "" && out.Build.Workflow == "":
		ignored = "workflow " + p.Workflow
	case p.Event != "" && p.Event != fsm.EventManual && out.Build.WhenEvent == "":
		ignored = "event " + string(p.Event)
	}
	if err == nil && ignored != "" {
		_, cancelErr := c.CancelBuild(ctx, out.Build.ID)
		err = errors.Join(fmt.Errorf("build %d was started without the %s, because the leader runs an older release; "+
			"upgrade all nodes", out.Build.ID, ignored), cancelErr)
	}
	return out, err
}
