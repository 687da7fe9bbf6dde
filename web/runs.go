package web

// This file shows the runs of workflows: in the rows of a list, and in a build's overview.

import (
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// maxRowRuns limits the runs in a row of a list.
const maxRowRuns = 6

// runView is the run of a workflow in one build.
type runView struct {
	fsm.WorkflowRun
	Label   string // such as "CI #12"
	ListURL string // of the workflow's runs
}

func newRunViews(repo string, runs []fsm.WorkflowRun) (views []runView) {
	for _, r := range runs {
		views = append(views, runView{r, statustext.RunLabel(r), workflowURL(repo, path.Base(r.File))})
	}
	return views
}

// workflowURL returns the URL of the list of a workflow's runs.
func workflowURL(repo, workflow string) string {
	return "/?" + url.Values{"repo": {repo}, "workflow": {workflow}}.Encode()
}

// Shape returns the status whose icon the run gets.
func (r runView) Shape() fsm.Status {
	if r.Status == fsm.AwaitingApproval {
		return fsm.Held
	}
	return r.Status
}

// StatusText returns the run's status in words.
func (r runView) StatusText() string { return statustext.Of(r.Status, "", "") }

// Took returns the duration of a run that has ended, and otherwise "".
func (r runView) Took() string { return elapsed(r.StartedAt, r.EndedAt) }

// HasFailed reports whether the run has jobs for a retry of the failed ones.
func (r runView) HasFailed() bool { return isFailure(r.Result) || r.Result == fsm.Canceled }

// buildRow is the data for the part build-row.
type buildRow struct {
	api.Build
	Title    string
	Shown    []runView // failed runs first
	MoreRuns int
	Only     *runView // set if the list is of this run's workflow
}

// newBuildRow returns the row of b in a list that is filtered by a workflow, unless that is empty.
func newBuildRow(r *http.Request, b *fsm.Build, workflow string) buildRow {
	runs := statustext.ListedRuns(b.Runs, workflow)
	row := buildRow{Build: api.ViewBuildIn(api.StateOf(r.Context()), b)}
	row.Title = statustext.BuildTitle(runs, row.Message)

	var failed, others []runView
	for _, run := range newRunViews(row.Repo, runs) {
		if isFailure(run.Status) {
			failed = append(failed, run)
		} else {
			others = append(others, run)
		}
	}
	row.Shown = slices.Concat(failed, others)[:min(len(runs), maxRowRuns)]
	row.MoreRuns = len(runs) - len(row.Shown)

	if workflow != "" && len(runs) == 1 {
		row.Only = &row.Shown[0]
	}
	return row
}

// Title returns the heading of the build's page.
func (v *buildPage) Title() string {
	return statustext.BuildTitle(statustext.ListedRuns(v.Build.Runs, ""), v.Build.Message)
}

// Runs returns the runs of the build's workflows.
func (v *buildPage) Runs() []runView { return newRunViews(v.Build.Repo, v.Build.Runs) }

// SelectedRun returns the run of the selected job, or nil.
func (v *buildPage) SelectedRun() *runView {
	for _, run := range v.Runs() {
		if v.Job != nil && v.Job.Workflow == run.File {
			return &run
		}
	}
	return nil
}

// CanRetryRun reports whether the jobs of a run can run again.
func (v *buildPage) CanRetryRun(r runView) bool {
	isStopping := v.Live && v.Build.CanceledBy != ""
	hasRun := r.Status != fsm.Queued && r.Status != fsm.Running && r.Result != fsm.Skipped
	return v.Can.Build && hasRun && !isStopping
}

// runRetry is the data for a button that retries a run.
type runRetry struct {
	Build  fsm.BuildID
	Key    string
	Run    runView
	Option string // the name of the form's field, or ""
	Label  string
}

// RunRetries returns the buttons that retry a run.
func (v *buildPage) RunRetries(r runView) (buttons []runRetry) {
	add := func(option, label string) {
		key := fmt.Sprintf("%s-%d-%s", v.Key, r.ID, option)
		buttons = append(buttons, runRetry{v.Build.ID, key, r, option, label})
	}

	if r.HasFailed() {
		add("failed", "Retry failed")
	}
	add("", "Retry")
	add("debug", "Retry with debug logging")
	return buttons
}

// workflowBadge is the badge of one workflow.
type workflowBadge struct{ URL, Markdown string }

// newWorkflowBadge returns the badge for a list of one workflow of one repository, and otherwise nil.
func (p *Pages) newWorkflowBadge(r *http.Request, f api.BuildFilter, rows []buildRow) *workflowBadge {
	i := slices.IndexFunc(rows, func(row buildRow) bool { return row.Only != nil })
	if f.Repo == "" || i < 0 {
		return nil
	}

	file := path.Base(rows[i].Only.File)
	query := url.Values{"workflow": {file}}
	if f.Branch != "" {
		query.Set("branch", f.Branch)
	}

	base := p.api.Address(r)
	image := api.BadgeURL(base, f.Repo) + "?" + query.Encode()
	return &workflowBadge{image, fmt.Sprintf("[![%s](%s)](%s)", url.PathEscape(file), image, base+workflowURL(f.Repo, file))}
}
