package actionsapi

// This file has GitHub's JSON objects, with the members that narwhal knows.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// nullable is a string that is encoded as null if it is empty.
type nullable string

func (s nullable) MarshalJSON() ([]byte, error) {
	if s == "" {
		return []byte("null"), nil
	}
	return json.Marshal(string(s))
}

func timestamp(t time.Time) nullable {
	if t.IsZero() {
		return ""
	}
	return nullable(t.UTC().Format(time.RFC3339))
}

type progress struct {
	Status     string   `json:"status"`
	Conclusion nullable `json:"conclusion"`
}

func progressOf(s fsm.Status) progress {
	const completed = "completed"
	switch s {
	case fsm.Assigned, fsm.Running:
		return progress{Status: "in_progress"}
	case fsm.Held, fsm.AwaitingApproval:
		return progress{Status: "waiting"}
	case fsm.Passed:
		return progress{completed, "success"}
	case fsm.Failed, fsm.Errored:
		return progress{completed, "failure"}
	case fsm.Canceled:
		return progress{completed, "cancelled"}
	case fsm.Skipped:
		return progress{completed, "skipped"}
	default:
		return progress{Status: "queued"}
	}
}

type head struct {
	Branch string `json:"head_branch"`
	SHA    string `json:"head_sha"`
}

func headOf(b *fsm.Build) head { return head{headBranch(b), b.Commit.SHA} }

func headBranch(b *fsm.Build) string {
	return cmp.Or(b.Commit.Branch(), b.Commit.Tag(), b.Commit.SourceBranch)
}

func actorOf(b *fsm.Build) string {
	if b.DispatchedBy != nil {
		return jobspec.DispatchActor
	}
	return cmp.Or(b.Commit.Pusher, b.By, b.Commit.Author)
}

type userView struct {
	Login string `json:"login"`
}

type repoView struct {
	ID       int64    `json:"id"`
	Name     string   `json:"name"`
	FullName string   `json:"full_name"`
	Owner    userView `json:"owner"`
}

// repoViews returns the repository of a build, and that of its commit. The second is empty for a fork.
func (c *call) repoViews(b *fsm.Build) (repo, headRepo repoView) {
	name := cmp.Or(c.site.Path, c.job.Repo)
	repo = repoView{Name: path.Base(name), FullName: name, Owner: userView{path.Dir(name)}}
	if r, ok := c.state.Repo(c.job.Repo); ok {
		repo.ID, _ = strconv.ParseInt(r.ForgeID, 10, 64) // 0 if it is unknown
	}

	if c.state.Trust(b) == fsm.TrustFork {
		return repo, repoView{}
	}
	return repo, repo
}

type commitView struct {
	ID      string `json:"id"`
	Message string `json:"message"`
}

type refView struct {
	Ref string `json:"ref"`
	SHA string `json:"sha,omitempty"`
}

type pullView struct {
	Number int     `json:"number"`
	Head   refView `json:"head"`
	Base   refView `json:"base"`
}

type runView struct {
	ID         jobspec.RunID `json:"id"`
	Number     uint64        `json:"run_number"`
	Attempt    int           `json:"run_attempt"`
	Name       string        `json:"name"`
	Title      string        `json:"display_title"`
	Path       string        `json:"path"`
	WorkflowID uint64        `json:"workflow_id"`
	Event      string        `json:"event"`
	progress
	head
	Commit       commitView `json:"head_commit"`
	Actor        userView   `json:"actor"`
	Repo         repoView   `json:"repository"`
	HeadRepo     repoView   `json:"head_repository"`
	PullRequests []pullView `json:"pull_requests"`
	CreatedAt    nullable   `json:"created_at"`
	StartedAt    nullable   `json:"run_started_at"`
	UpdatedAt    nullable   `json:"updated_at"`
	URL          string     `json:"url"`
	PageURL      string     `json:"html_url"`
	JobsURL      string     `json:"jobs_url"`
	ArtifactsURL string     `json:"artifacts_url"`
	WorkflowURL  string     `json:"workflow_url"`
}

func (c *call) runView(r run) runView {
	b, self := r.build, c.link("runs/%d", r.ID)
	subject, _, _ := strings.Cut(b.Commit.Message, "\n")
	v := runView{
		ID: r.ID, Number: r.Number, Attempt: r.Attempt, Name: cmp.Or(r.Title, r.Name),
		Title: cmp.Or(r.Title, subject, r.Name), Path: r.File, WorkflowID: jobspec.WorkflowID(r.File), Event: event.Name(b.Commit),
		progress: progressOf(r.Status), head: headOf(b), Commit: commitView{b.Commit.SHA, b.Commit.Message},
		Actor: userView{actorOf(b)}, PullRequests: []pullView{},
		CreatedAt: timestamp(b.CreatedAt), StartedAt: timestamp(b.CreatedAt),
		UpdatedAt: timestamp(cmp.Or(r.EndedAt, r.StartedAt, b.CreatedAt)),
		URL:       self, JobsURL: self + "/jobs", ArtifactsURL: self + "/artifacts",
		WorkflowURL: c.link("workflows/%d", jobspec.WorkflowID(r.File)), PageURL: c.pageURL(b.ID),
	}

	v.Repo, v.HeadRepo = c.repoViews(b)
	if n := b.Commit.PullRequest; n != 0 {
		v.PullRequests = []pullView{{n, refView{v.Branch, v.SHA}, refView{b.Commit.Base, b.Merge.Base}}}
	}
	return v
}

func (c *call) pageURL(id fsm.BuildID) string { return fmt.Sprintf("%s/builds/%d", c.URL, id) }

type dispatchView struct {
	RunID   jobspec.RunID `json:"workflow_run_id"`
	RunURL  string        `json:"run_url"`
	PageURL string        `json:"html_url"`
}

// activity is the part that jobs and steps have in common.
type activity struct {
	Name string `json:"name"`
	progress
	StartedAt   nullable `json:"started_at"`
	CompletedAt nullable `json:"completed_at"`
}

type stepView struct {
	Number int `json:"number"`
	activity
}

type jobView struct {
	ID       uint64        `json:"id"`
	RunID    jobspec.RunID `json:"run_id"`
	Attempt  int           `json:"run_attempt"`
	Workflow string        `json:"workflow_name"`
	activity
	head
	Runner    nullable   `json:"runner_name"`
	Steps     []stepView `json:"steps"` // empty until the job has ended
	CreatedAt nullable   `json:"created_at"`
	URL       string     `json:"url"`
	RunURL    string     `json:"run_url"`
	PageURL   string     `json:"html_url"`
}

func (c *call) jobView(r run, j *fsm.Job) jobView {
	attempt, _ := j.Current()
	v := jobView{
		ID: jobID(j), RunID: r.ID, Attempt: r.Attempt, Workflow: r.Name, head: headOf(r.build),
		activity: activity{j.Name, progressOf(j.Status), timestamp(j.StartedAt), timestamp(j.EndedAt)},
		Runner:   nullable(attempt.WorkerName), Steps: []stepView{},
		CreatedAt: timestamp(cmp.Or(j.QueuedAt, r.build.CreatedAt)),
		URL:       c.link("jobs/%d", jobID(j)), RunURL: c.link("runs/%d", r.ID), PageURL: c.URL + "/jobs/" + j.ID.String(),
	}
	if w := j.Spec.Workflow; w != nil {
		v.Name = cmp.Or(w.Title, v.Name)
	}
	if j.Cause == fsm.CauseNeeds {
		v.progress = progressOf(fsm.Skipped)
	}
	if node, ok := c.state.Node(attempt.Node); ok {
		v.Runner = nullable(node.Name)
	}

	for i, step := range attempt.Steps {
		if step.Allowed {
			step.Status = fsm.Passed
		}
		v.Steps = append(v.Steps, stepView{
			i + 1, activity{step.Name, progressOf(step.Status), timestamp(step.StartedAt), timestamp(step.EndedAt)},
		})
	}
	return v
}

type artifactView struct {
	ID          uint64          `json:"id"`
	Name        string          `json:"name"`
	Size        int64           `json:"size_in_bytes"`
	Digest      nullable        `json:"digest"`
	Expired     bool            `json:"expired"`
	CreatedAt   nullable        `json:"created_at"`
	UpdatedAt   nullable        `json:"updated_at"`
	ExpiresAt   nullable        `json:"expires_at"`
	URL         string          `json:"url"`
	DownloadURL string          `json:"archive_download_url"`
	Run         artifactRunView `json:"workflow_run"`
}

type artifactRunView struct {
	ID         jobspec.RunID `json:"id"`
	RepoID     int64         `json:"repository_id"`
	HeadRepoID int64         `json:"head_repository_id"`
	head
}

func (c *call) artifactView(a artifact) artifactView {
	repo, headRepo := c.repoViews(a.run.build)
	v := artifactView{
		ID: a.ID, Name: a.Name, Size: a.Bytes, Digest: nullable(a.Digest), Expired: a.expired,
		CreatedAt: timestamp(a.CreatedAt()), UpdatedAt: timestamp(a.CreatedAt()),
		URL: c.link("artifacts/%d", a.ID), DownloadURL: c.link("artifacts/%d/zip", a.ID),
		Run: artifactRunView{a.run.ID, repo.ID, headRepo.ID, headOf(a.run.build)},
	}
	if a.stored != nil {
		v.ExpiresAt = timestamp(a.stored.ExpireAt)
	}
	return v
}

type workflowView struct {
	ID    uint64 `json:"id"`
	Name  string `json:"name"`
	Path  string `json:"path"`
	State string `json:"state"`
	URL   string `json:"url"`
}

func (c *call) workflowView(w workflow) workflowView {
	id := jobspec.WorkflowID(w.path)
	return workflowView{ID: id, Name: w.name, Path: w.path, State: "active", URL: c.link("workflows/%d", id)}
}
