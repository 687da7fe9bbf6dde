package web

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

const (
	explainTimeout = time.Second // keeps the page fast if the leader is unreachable
	maxReasons     = 8           // wait reasons shown per job
	maxPageTests   = 10          // failed tests shown per job
)

// buildPage is the data for build.html.
type buildPage struct {
	Build    api.Build
	Graph    *graph
	Jobs     []jobCard
	Failed   int // the first Failed of Jobs have failed
	Live     bool
	Key      string // idempotency key: submitting a form twice creates one build
	Timeline *api.Timeline
	// Inputs holds the build's inputs, one per line.
	Inputs string
	// Declared lists the inputs that the pipeline file declares. It is empty if they can't be read.
	Declared []declaredInput
	// MissingInput is true if planning failed because a required input has no value.
	MissingInput bool
}

// jobCard is one job on the build page.
type jobCard struct {
	api.Job
	Current      api.Attempt
	Steps        []logStep
	Blockers     []string // unfinished jobs that this job needs
	Reasons      []fsm.Reason
	More         int    // number of reasons omitted
	ExplainError string // why the wait reasons are unavailable
	Estimate     string // time estimate from earlier builds
	Tests        *fsm.TestReport
	Failures     []fsm.TestCase
	Artifacts    *fsm.Artifacts
	Excerpt      *failureExcerpt
}

func (p *Pages) build(w http.ResponseWriter, r *http.Request) {
	state := api.StateOf(r.Context())
	id, _ := strconv.ParseUint(r.PathValue("id"), 10, 64) // an invalid ID parses as 0, which is never found
	b, ok := state.Build(fsm.BuildID(id))
	if !ok {
		p.Problem(w, r, buildNotFound(fsm.BuildID(id)))
		return
	}
	v := buildPage{Build: api.ViewBuild(b), Live: !b.Status.Terminal(), Key: rand.Text()}
	for j := range state.Jobs(b.ID) {
		v.Build.Jobs = append(v.Build.Jobs, api.ViewJob(state, j))
	}
	v.Graph = drawGraph(v.Build.Jobs)
	estimates := p.api.Estimates(r.Context(), b)
	v.Inputs = inputLines(b.Inputs)
	v.Declared = p.declaredInputs(r, b)
	v.MissingInput = b.Status == fsm.Errored && slices.ContainsFunc(v.Declared, func(in declaredInput) bool { return in.Required && in.Value == "" })
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: fmt.Sprintf("%s/builds/%d/timeline", prefix, b.ID)},
		&v.Timeline); err != nil {
		p.log.Debug("read timeline", "build", b.ID, "err", err) // the page renders without a timeline
	}
	for j := range state.Jobs(b.ID) {
		card := jobCard{Job: api.ViewJob(state, j)}
		a, _ := j.Current()
		card.Steps = stepStatuses(&card.Job, a, -1)
		if n := len(card.Attempts); n > 0 {
			card.Current = card.Attempts[n-1]
		}
		if j.Status == fsm.Blocked {
			card.Blockers = blockers(state, j)
		}
		card.Estimate = estimates[j.ID].Describe(formatDuration)
		card.setResults()
		v.Jobs = append(v.Jobs, card)
	}
	if permissionsOf(r).Read {
		var waiting []*jobCard
		for i := range v.Jobs {
			if v.Jobs[i].Status == fsm.Queued {
				waiting = append(waiting, &v.Jobs[i])
			}
		}
		p.explain(r, waiting)
	}
	slices.SortStableFunc(v.Jobs, func(a, b jobCard) int { return a.rank() - b.rank() })
	v.Failed = sortFailedFirst(v.Jobs)
	p.addExcerpts(r, state, v.Jobs[:v.Failed])
	p.page(w, r, "build", fmt.Sprintf("Build %d", b.ID), v)
}

// rank sorts the plan jobs that have passed last, because the other jobs matter more.
func (c *jobCard) rank() int {
	if c.Kind == fsm.KindPlan && c.Status == fsm.Passed {
		return 1
	}
	return 0
}

// setResults copies the test report and the artifacts, each from the latest attempt that has them.
func (c *jobCard) setResults() {
	for _, a := range c.Attempts {
		if a.Tests != nil {
			c.Tests = a.Tests
		}
		if a.Artifacts != nil {
			c.Artifacts = a.Artifacts
		}
	}
	if c.Tests != nil {
		c.Failures = c.Tests.Failures[:min(len(c.Tests.Failures), maxPageTests)]
	}
}

// explain asks the leader why the jobs are waiting. For jobs beyond api.MaxExplained, the page shows the "narwhal
// why" command instead.
func (p *Pages) explain(r *http.Request, waiting []*jobCard) {
	waiting = waiting[:min(len(waiting), api.MaxExplained)]
	if len(waiting) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), explainTimeout)
	defer cancel()
	cards := make(map[fsm.JobID]*jobCard, len(waiting))
	ids := make([]string, len(waiting))
	for i, c := range waiting {
		cards[c.ID], ids[i] = c, c.ID.String()
	}
	var found struct {
		Jobs []api.Explanation `json:"jobs"`
	}
	_, err := p.api.Do(r.WithContext(ctx),
		api.Call{Method: http.MethodGet, Path: prefix + "/jobs/why?jobs=" + strings.Join(ids, ",")}, &found)
	if err != nil {
		for _, c := range waiting {
			c.ExplainError = fmt.Sprintf("Wait reason unavailable: %s.", err)
		}
	}
	for _, explanation := range found.Jobs {
		c := cards[explanation.Job]
		c.More = max(0, len(explanation.Reasons)-maxReasons)
		c.Reasons = explanation.Reasons[:len(explanation.Reasons)-c.More]
	}
}

// blockers returns the names of the unfinished jobs that j waits for.
func blockers(state *fsm.State, j *fsm.Job) (names []string) {
	for need := range state.Dependencies(j) {
		if !need.Status.Terminal() {
			names = append(names, need.Name)
		}
	}
	return names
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
