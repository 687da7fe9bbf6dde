package web

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

const (
	explainTimeout = time.Second // keeps the page fast if the leader is unreachable
	maxReasons     = 8           // wait reasons shown per job
)

// jobCard holds the data that the build view needs for every job.
type jobCard struct {
	api.Job
	Selected     bool
	MatrixSize   int      // number of jobs in the job's matrix
	Blockers     []string // unfinished jobs that this job needs
	Reasons      []fsm.Reason
	More         int    // number of reasons omitted
	ExplainError string // why the wait reasons are unavailable
	Unexplained  bool   // the job is queued and the user may ask why, but the page has no reasons
	Estimate     string // time estimate from earlier builds
	jobResults
}

// jobResults are a job's test report and artifacts, each from the latest attempt that has them. An attempt
// that passed replaces an earlier report even if it has none, because that report's failures no longer apply.
type jobResults struct {
	Tests            *fsm.TestReport
	TestsAttempt     int
	Artifacts        *fsm.Artifacts
	ArtifactsAttempt int
}

func newJobCard(state *fsm.State, j *fsm.Job, estimate api.Estimate) *jobCard {
	c := &jobCard{Job: api.ViewJob(state, j), Estimate: estimate.Describe(formatDuration)}
	c.jobResults = resultsOf(c.Attempts)
	if j.Status == fsm.Blocked {
		for need := range state.Dependencies(j) {
			if !need.Status.Terminal() {
				c.Blockers = append(c.Blockers, need.Name)
			}
		}
	}
	return c
}

func resultsOf(attempts []api.Attempt) (results jobResults) {
	for _, a := range attempts {
		if a.Tests != nil || a.Status == fsm.Passed {
			results.Tests, results.TestsAttempt = a.Tests, a.N
		}
		if a.Artifacts != nil {
			results.Artifacts, results.ArtifactsAttempt = a.Artifacts, a.N
		}
	}
	return results
}

// jobURL returns the URL of the build view with a job selected.
func jobURL(id fsm.JobID) string { return "/jobs/" + id.String() + "/log" }

// URL returns the URL that selects the job.
func (c *jobCard) URL() string { return jobURL(c.ID) }

// Subtitle returns the name that the job has in its workflow, if that says more than its own.
func (c *jobCard) Subtitle() string { return statustext.JobTitle(c.Name, c.Title) }

// Failed reports whether the job makes its build fail.
func (c *jobCard) Failed() bool { return isFailure(c.Status) && !c.Allowed }

// FailureAllowed reports whether the job failed without making its build fail.
func (c *jobCard) FailureAllowed() bool { return isFailure(c.Status) && c.Allowed }

func isFailure(s fsm.Status) bool { return s == fsm.Failed || s == fsm.Errored }

// AwaitsApproval reports whether the job or one of its steps needs an approval.
func (c *jobCard) AwaitsApproval() bool { return c.Status == fsm.Held || len(c.Waiting) > 0 }

// Shape returns the status whose icon the job gets.
func (c *jobCard) Shape() fsm.Status {
	if c.AwaitsApproval() {
		return fsm.Held
	}
	return c.Status
}

// StatusText returns the job's status in words.
func (c *jobCard) StatusText() string {
	if c.AwaitsApproval() {
		return statustext.Of(fsm.AwaitingApproval, "", "")
	}
	text := statustext.Of(c.Status, c.Cause, c.Reason)
	if c.FailureAllowed() {
		text += ", allowed"
	}
	return text
}

// ShortStatus returns StatusText without its explanation.
func (c *jobCard) ShortStatus() string {
	text, _, explained := strings.Cut(c.StatusText(), ":")
	if explained && c.FailureAllowed() {
		text += ", allowed"
	}
	return text
}

// Took returns the duration of a job that has run and ended, and otherwise "".
func (c *jobCard) Took() string { return elapsed(c.StartedAt, c.EndedAt) }

// RunningFor returns how long the job has been running, in whole seconds and at least one. It returns 0 if the job is
// not running.
func (c *jobCard) RunningFor() time.Duration {
	if c.Shape() != fsm.Running || c.StartedAt.IsZero() {
		return 0
	}
	return max(time.Since(c.StartedAt).Truncate(time.Second), time.Second)
}

// explain asks the leader why the queued ones among jobs are waiting. For jobs beyond api.MaxExplained, the page shows
// the "narwhal why" command instead.
func (p *Pages) explain(r *http.Request, jobs []*jobCard) {
	if !permissionsOf(r).Read {
		return
	}
	cards := make(map[fsm.JobID]*jobCard)
	var ids []string
	for _, c := range jobs {
		c.Unexplained = c.Status == fsm.Queued
		if c.Unexplained && len(ids) < api.MaxExplained {
			cards[c.ID], ids = c, append(ids, c.ID.String())
		}
	}
	if len(ids) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), explainTimeout)
	defer cancel()
	var found struct {
		Jobs []api.Explanation `json:"jobs"`
	}
	_, err := p.api.Do(r.WithContext(ctx),
		api.Call{Method: http.MethodGet, Path: prefix + "/jobs/why?jobs=" + strings.Join(ids, ",")}, &found)
	if err != nil {
		for _, c := range cards {
			c.ExplainError, c.Unexplained = fmt.Sprintf("Wait reason unavailable: %s.", err), false
		}
	}
	for _, explanation := range found.Jobs {
		c := cards[explanation.Job]
		c.More = max(0, len(explanation.Reasons)-maxReasons)
		c.Reasons = explanation.Reasons[:len(explanation.Reasons)-c.More]
		c.Unexplained = len(c.Reasons) == 0
	}
}
