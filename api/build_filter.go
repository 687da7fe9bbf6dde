package api

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/history"
)

// BuildFilter selects builds, in the API and in the web UI. Empty fields match every build.
type BuildFilter struct {
	Repo   string     `query:"repo"`
	Branch string     `query:"branch"`
	Status fsm.Status `query:"status" enum:"queued,running,passed,failed,errored,canceled,skipped,awaiting_approval" doc:"Result, outcome or status of the build; passed excludes builds in which nothing ran"`
	Event  fsm.Event  `query:"event" enum:"push,tag,pull_request,manual,schedule,release,issue_comment,issues,workflow_run" doc:"Event that triggered the build"`
	Author string     `query:"author" doc:"Case-insensitive substring of the author name"`
	Text   string     `query:"q" doc:"Case-insensitive substring of the commit message, a run-name or the author, or a prefix of the SHA"`

	Workflow     string `query:"workflow" doc:"Path, file name or name of a workflow that the build runs; status then applies to that run"`
	PullRequests bool   `query:"pull_requests" doc:"With branch, also list the pull requests from that branch of the repository. With the event pull_request, those of forks are listed too"`
}

// The valid values of BuildFilter.Status and BuildFilter.Event.
var (
	BuildStatuses = []fsm.Status{
		fsm.Queued, fsm.Running, fsm.AwaitingApproval, fsm.Passed, fsm.Failed, fsm.Errored, fsm.Canceled, fsm.Skipped,
	}
	BuildEvents = []fsm.Event{
		fsm.EventPush, fsm.EventTag, fsm.EventPullRequest, fsm.EventManual, fsm.EventSchedule,
		activity.Release, activity.IssueComment, activity.Issues, activity.WorkflowRun,
	}
)

// Matches reports whether b passes the filter.
func (f BuildFilter) Matches(b *fsm.Build) bool {
	q := f.query()
	return q.Matches(b)
}

func (f BuildFilter) query() history.Query {
	q := history.Query{Repo: f.Repo, Status: f.Status, Event: f.Event, Author: f.Author, Text: f.Text}
	q.Workflow = f.Workflow

	switch {
	case f.PullRequests, f.Event == fsm.EventPullRequest:
		q.Branch = f.Branch
	case f.Branch != "":
		q.Ref = "refs/heads/" + f.Branch
	}
	return q
}
