package actionsapi

import (
	"cmp"
	"fmt"
	"iter"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// maxSearchedBuilds limits the builds of one query. GitHub returns as many runs for a search.
const maxSearchedBuilds = 1000

// pipelineFile is the File of the run that the jobs outside workflows form.
const pipelineFile = "narwhal.yml"

// run is one attempt of a run.
type run struct {
	fsm.WorkflowRun
	build *fsm.Build
}

func fileOf(j *fsm.Job) string {
	if j.Spec.Workflow == nil {
		return pipelineFile
	}
	return j.Spec.Workflow.File
}

// runIn returns the run of a file in a build. If the build has no record of it, id is its ID.
func runIn(b *fsm.Build, file string, id uint64) run {
	if r, ok := b.Run(file); ok && r.File == file {
		return run{r, b}
	}
	return run{fsm.WorkflowRun{
		ID: jobspec.RunID(id), Number: id, Attempt: 1, File: file, Name: file, Status: b.Outcome(),
		StartedAt: b.StartedAt, EndedAt: b.EndedAt,
	}, b}
}

// runsOf returns the runs of a build. A build of one workflow has its run before its plan, and also if that fails: a
// script that waits for the newest run would otherwise take the result of an older one.
func (c *call) runsOf(b *fsm.Build) []fsm.WorkflowRun {
	if b.Commit.Workflow == "" || b.Jobs > 1 {
		return b.Runs
	}

	file := c.workflowPath(b.Commit.Workflow)
	id := cmp.Or(b.Numbering, new(jobspec.Numbering)).Identify(uint64(b.ID), 0, file)
	return []fsm.WorkflowRun{{
		ID: id.ID, Number: id.Number, Attempt: id.Attempt, File: file, Name: file, Status: b.Outcome(),
		StartedAt: b.StartedAt, EndedAt: b.EndedAt,
	}}
}

// ownRuns returns the runs that need no permission: the job's own, and the attempt that a workflow_run follows.
func (c *call) ownRuns() []run {
	own := []run{runIn(c.build, fileOf(c.job), c.request.RunID)}
	if a := c.build.Commit.Activity; a != nil && a.Run != nil {
		if b, ok := c.findBuild(a.Run.Build); ok {
			own = append(own, runIn(b, cmp.Or(a.Run.Path, pipelineFile), a.Run.Build))
		}
	}
	return own
}

// runsIn returns the runs of a build that the job may read.
func (c *call) runsIn(id uint64) []run {
	runs := slices.DeleteFunc(c.ownRuns(), func(r run) bool { return uint64(r.build.ID) != id })
	if b, ok := c.findBuild(id); ok && c.grant.NoRead == "" {
		for _, r := range c.runsOf(b) {
			runs = append(runs, run{r, b})
		}
	}
	return runs
}

// findBuild returns a build of the job's repository.
func (c *call) findBuild(id uint64) (*fsm.Build, bool) {
	e, ok := c.view.Lookup(fsm.BuildID(id))
	if !ok || e.Repo != c.job.Repo {
		return nil, false
	}
	return c.view.Build(e)
}

func (c *call) findRun(id uint64) (run, error) {
	for _, r := range c.ownRuns() {
		if uint64(r.ID) == id {
			return r, nil
		}
	}

	if id < firstID {
		return run{}, errForge
	}
	if err := c.checkRead(); err != nil {
		return run{}, err
	}

	if b, r, ok := c.view.Run(jobspec.RunID(id)); ok && b.Commit.Repo == c.job.Repo {
		return run{r, b}, nil
	}
	for _, r := range c.runsIn(jobspec.RunID(id).Build()) { // the history knows only the runs of a plan
		if uint64(r.ID) == id {
			return r, nil
		}
	}
	return run{}, errorf(http.StatusNotFound, "%s has no run %d, or it has expired", c.job.Repo, id)
}

// findAttempt returns r, or one of the attempts that it retries.
func (c *call) findAttempt(r run, number string) (run, error) {
	if strconv.Itoa(r.Attempt) == number {
		return r, nil
	}

	for b, ok := r.build, true; ok; b, ok = c.findBuild(uint64(b.RetryOf)) {
		if attempt := runIn(b, r.File, uint64(r.ID)); strconv.Itoa(attempt.Attempt) == number {
			return attempt, nil
		}
	}
	return run{}, errorf(http.StatusNotFound, "run %d has no record of attempt %.20q", r.ID, number)
}

func (c *call) serveRun(id uint64, rest string) error {
	r, err := c.findRun(id)
	if number, ok := strings.CutPrefix(rest, "attempts/"); ok && err == nil {
		number, rest, _ = strings.Cut(number, "/")
		r, err = c.findAttempt(r, number)
	}

	switch {
	case err != nil:
		return err
	case !c.isGet():
	case rest == "":
		return respond(c, c.runView(r))
	case rest == "jobs":
		return respondWithPage(c, "jobs", c.jobsOf(r), func(j *fsm.Job) jobView { return c.jobView(r, j) })
	case rest == "artifacts":
		return c.listRunArtifacts(r)
	}
	return c.notServed()
}

// jobsOf returns the jobs of a run, without the placeholders that other jobs have replaced.
func (c *call) jobsOf(r run) []*fsm.Job {
	all := slices.Collect(c.view.StateWith(r.build.ID).Jobs(r.build.ID))
	return slices.DeleteFunc(all, func(j *fsm.Job) bool {
		return j.Spec == nil || fileOf(j) != r.File || j.Kind == fsm.KindPlan && j.Status == fsm.Passed
	})
}

// jobsPerBuild exceeds the number of jobs that a build can have.
const jobsPerBuild = 100_000

func jobID(j *fsm.Job) uint64 { return firstID + uint64(j.ID.Build)*jobsPerBuild + uint64(j.ID.Seq) }

func (c *call) serveJob(id uint64, rest string) error {
	if !c.isGet() || rest != "" {
		return c.notServed()
	}

	for _, r := range c.runsIn((id - firstID) / jobsPerBuild) {
		for _, j := range c.jobsOf(r) {
			if jobID(j) == id {
				return respond(c, c.jobView(r, j))
			}
		}
	}
	return cmp.Or(c.checkRead(), errorf(http.StatusNotFound, "%s has no job %d", c.job.Repo, id))
}

// recentRuns yields the latest attempt of each run in the builds that match a query, newest build first for each query.
func (c *call) recentRuns(queries ...history.Query) iter.Seq[run] {
	return func(yield func(run) bool) {
		seen := make(map[jobspec.RunID]bool)
		for b := range c.recentBuilds(queries) {
			for _, r := range c.runsOf(b) {
				if r.Reused || seen[r.ID] {
					continue
				}

				seen[r.ID] = true
				if !yield(run{r, b}) {
					return
				}
			}
		}
	}
}

// recentBuilds yields up to maxSearchedBuilds of the repository for each query.
func (c *call) recentBuilds(queries []history.Query) iter.Seq[*fsm.Build] {
	return func(yield func(*fsm.Build) bool) {
		for _, q := range queries {
			q.Repo = c.job.Repo
			builds := 0
			for b := range c.view.Builds(q) {
				if !yield(b) {
					return
				}

				builds++
				if builds == maxSearchedBuilds {
					break
				}
			}
		}
	}
}

// listQueries returns the queries for a list of runs. A branch or a tag has its own, so that the builds of other refs
// cannot hide its runs.
func (c *call) listQueries(file string) []history.Query {
	all := history.Query{Workflow: file, SHA: c.query.Get("head_sha")}
	name := c.query.Get("branch")
	if name == "" {
		return []history.Query{all}
	}

	branch, tag := all, all
	branch.Branch = name
	tag.Ref = "refs/tags/" + name
	return []history.Query{all, branch, tag}
}

// mayList reports whether a search may find a run. A less trusted build could otherwise choose its result.
func (c *call) mayList(r run) bool {
	reason := c.grant.WhyUntrusted(r.build)
	if reason != "" && c.response.Notice == "" {
		c.response.Notice = fmt.Sprintf("the API's lists leave out less trusted runs, such as those of build %d: %s",
			r.build.ID, reason)
	}
	return reason == ""
}

// listRuns lists the runs of the workflow with a file name, or of all if that is empty.
func (c *call) listRuns(file string) error {
	matches, err := parseFilter(c.query)
	if err = cmp.Or(c.checkRead(), err); err != nil {
		return err
	}

	var runs []run
	for r := range c.recentRuns(c.listQueries(file)...) {
		if file != "" && path.Base(r.File) != file || !matches(r) {
			continue
		}
		if by := r.build.DispatchedBy; by != nil && by.Build == c.build.ID || c.mayList(r) {
			runs = append(runs, r)
		}
	}

	slices.SortFunc(runs, newestFirst)
	return respondWithPage(c, "workflow_runs", runs, c.runView)
}

// newestFirst orders runs by their first attempts, so that the retry of an old commit does not become the latest run.
func newestFirst(a, b run) int { return cmp.Compare(b.ID, a.ID) }
