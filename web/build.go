package web

// The build view is one page: the build's verdict and actions, a list of its jobs, and beside the list either one job
// (build_job.go) or the overview (build_overview.go).

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// buildPage is the data for build.html and its parts. Exactly one of Job and Overview is set.
type buildPage struct {
	Build   api.Build
	Retries []api.Build // oldest first
	Can     permissions
	Back    string // URL to return to after signing in
	Live    bool
	Key     string // idempotency key: submitting a form twice creates one build
	Refresh string // URL that returns the same selection without the log; it also accepts a failover ticket

	Jobs     []*jobCard // in the order of the pipeline file
	Failed   []*jobCard // in the order in which they ended
	Held     []*jobCard // those that await approval
	Job      *jobPane
	Overview *buildOverview

	// Inputs holds the build's inputs, one per line.
	Inputs string
	// Declared lists the inputs that the pipeline file declares. It is empty if they can't be read.
	Declared []declaredInput
}

// build serves /builds/{id}. The parameter job selects a job, and tab=overview the overview.
func (p *Pages) build(w http.ResponseWriter, r *http.Request) {
	id, _ := strconv.ParseUint(r.PathValue("id"), 10, 64) // an invalid ID parses as 0, which is never found
	v, problem := p.newBuildPage(r, fsm.BuildID(id))
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	job, tab := r.URL.Query().Get("job"), r.URL.Query().Get("tab")
	if first := v.defaultJob(); first != nil && job == "" && tab != buildOverviewTab {
		job = first.ID.String()
	}
	if job != "" {
		p.showJob(w, r, v, job, tab)
		return
	}
	v.Overview = p.newOverview(r, v)
	v.Refresh = v.OverviewURL() + "&refresh"
	p.page(w, r, "build", fmt.Sprintf("Build %d", id), v)
}

// jobLog serves /jobs/{id}/log, which is the build view with that job selected.
func (p *Pages) jobLog(w http.ResponseWriter, r *http.Request) {
	p.jobTab(w, r, r.URL.Query().Get("tab"))
}

// jobTab serves a tab of the job in the request's path.
func (p *Pages) jobTab(w http.ResponseWriter, r *http.Request, tab string) {
	j, _, problem := requestedAttempt(r)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	v, problem := p.newBuildPage(r, j.ID.Build)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	p.showJob(w, r, v, j.ID.String(), tab)
}

func (p *Pages) showJob(w http.ResponseWriter, r *http.Request, v *buildPage, job, tab string) {
	j, a, problem := findAttempt(r, v.Build.ID, job)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	card := v.Jobs[slices.IndexFunc(v.Jobs, func(c *jobCard) bool { return c.ID == j.ID })]
	card.Selected = true
	var err error
	if v.Job, err = p.newJobPane(r, card, a, cmp.Or(tab, logTab)); err != nil {
		p.fail(w, r, err)
		return
	}
	query := url.Values{"job": {j.ID.String()}, "tab": {v.Job.Tab}}
	if a.N > 0 && v.Job.Tab == logTab || r.URL.Query().Get("attempt") != "" {
		query.Set("attempt", strconv.Itoa(a.N)) // the refreshed parts must describe the log that the page has
	}
	v.Refresh = fmt.Sprintf("/builds/%d?%s&refresh", j.ID.Build, query.Encode())
	p.page(w, r, "build", fmt.Sprintf("%s · build %d", card.Name, j.ID.Build), v)
}

// newBuildPage returns the page of a build, with nothing selected.
func (p *Pages) newBuildPage(r *http.Request, id fsm.BuildID) (*buildPage, *api.Problem) {
	state := api.StateOf(r.Context())
	b, ok := state.Build(id)
	if !ok {
		return nil, buildNotFound(id)
	}
	v := &buildPage{
		Build: api.ViewBuild(b), Retries: api.RetriesOf(r.Context(), b), Can: permissionsOf(r), Back: api.ReturnPath(r),
		Live: !b.Status.Terminal(), Key: rand.Text(), Inputs: inputLines(b.Inputs), Declared: p.declaredInputs(r, b),
	}
	estimates := p.api.Estimates(r.Context(), b)
	for j := range state.Jobs(id) {
		card := newJobCard(state, j, estimates[j.ID])
		v.Jobs = append(v.Jobs, card)
		if card.Failed() {
			v.Failed = append(v.Failed, card)
		}
		if card.AwaitsApproval() {
			v.Held = append(v.Held, card)
		}
	}
	setMatrixSizes(v.Jobs)
	slices.SortStableFunc(v.Failed, func(a, b *jobCard) int { return a.EndedAt.Compare(b.EndedAt) })
	return v, nil
}

// defaultJob returns the job on which the page opens: the first failure, or else a job that awaits approval or runs,
// or else the only job. It returns nil for the overview. A plan job soon ends, so a running one does not count.
func (v *buildPage) defaultJob() *jobCard {
	jobs := slices.DeleteFunc(slices.Clone(v.Jobs), func(c *jobCard) bool { return c.Kind == fsm.KindPlan })
	running := slices.IndexFunc(jobs, func(c *jobCard) bool { return c.Status == fsm.Running })
	switch {
	case len(v.Failed) > 0:
		return v.Failed[0]
	case len(v.Held) > 0:
		return v.Held[0]
	case running >= 0:
		return jobs[running]
	case len(jobs) == 1:
		return jobs[0]
	}
	return nil
}

// OverviewURL returns the URL of the build's overview.
func (v *buildPage) OverviewURL() string { return overviewURL(v.Build.ID) }

func overviewURL(id fsm.BuildID) string {
	return fmt.Sprintf("/builds/%d?tab=%s", id, buildOverviewTab)
}

// Reason returns the build's reason, unless it only repeats that of a failed job.
func (v *buildPage) Reason() string {
	for _, c := range v.Failed {
		if c.Reason != "" && strings.HasSuffix(v.Build.Reason, c.Reason) {
			return ""
		}
	}
	return statustext.Reason(v.Build.Reason)
}

// NextApproval returns a job that the user can go on to approve, or nil. It is nil if the selected job is one.
func (v *buildPage) NextApproval() (next *jobCard) {
	for _, c := range slices.Backward(v.Held) {
		switch {
		case c.Refusal != "":
		case c.Selected:
			return nil
		default:
			next = c
		}
	}
	return next
}

// CanRetryJob reports whether the selected job can run again.
func (v *buildPage) CanRetryJob() bool {
	if v.Job == nil || !v.Can.Build || v.Live && v.Build.CanceledBy != "" {
		return false
	}
	j := v.Job
	return j.Kind != fsm.KindPlan && j.Status.Terminal() && j.Status != fsm.Skipped && j.Cause != fsm.CauseNeeds
}

// MissingInput reports whether planning failed because a required input has no value.
func (v *buildPage) MissingInput() bool {
	return v.Build.Status == fsm.Errored &&
		slices.ContainsFunc(v.Declared, func(in declaredInput) bool { return in.Required && in.Value == "" })
}

// inputLines formats inputs for the retry form: one name=value per line, sorted by name. Continuation lines of a
// value start with a space.
func inputLines(inputs map[string]string) string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(inputs)) {
		out.WriteString(name + "=" + strings.ReplaceAll(inputs[name], "\n", "\n ") + "\n")
	}
	return out.String()
}

func buildNotFound(id fsm.BuildID) *api.Problem {
	return newProblem(http.StatusNotFound, api.CodeNotFound,
		"build %d not found: it does not exist or was pruned from the history", id)
}
