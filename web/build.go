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
	explainTimeout = time.Second // the page does not wait for a leader that is away
	maxReasons     = 8           // that are shown of a job
	maxPageTests   = 10          // failed tests that are shown of a job
)

// buildPage is a build as a page.
type buildPage struct {
	Build    api.Build
	Forge    forgeLinks
	Graph    *graph
	Jobs     []jobCard
	Live     bool
	Key      string // makes one build of a form that is sent twice
	Timeline *api.Timeline
	// Inputs are those that it was started with, a line each.
	Inputs string
	// Takes are those that its file declares; empty where that can't be had.
	Declared []declaredInput
	// Lacks says that it was not planned for want of one.
	MissingInput bool
}

// jobCard is a job on its build's page.
type jobCard struct {
	api.Job
	Current      api.Attempt
	Steps        []logStep
	Blockers     []string // the jobs that it waits for
	Reasons      []fsm.Reason
	More         int    // reasons that are left out
	ExplainError string // why it can't be said what it waits for
	Estimate     string // what history says of it
	Tests        *fsm.TestReport
	Failures     []fsm.TestCase
	Artifacts    *fsm.Artifacts
}

func (p *Pages) build(w http.ResponseWriter, r *http.Request) {
	state := api.StateOf(r.Context())
	id, _ := strconv.ParseUint(r.PathValue("id"), 10, 64) // there is no build 0
	b, ok := state.Build(fsm.BuildID(id))
	if !ok {
		p.Problem(w, r, buildNotFound(fsm.BuildID(id)))
		return
	}
	v := buildPage{Build: api.ViewBuild(b), Forge: commitLinks(b.Commit), Live: !b.Status.Terminal(), Key: rand.Text()}
	for j := range state.Jobs(b.ID) {
		v.Build.Jobs = append(v.Build.Jobs, api.ViewJob(state, j))
	}
	v.Graph = drawGraph(v.Build.Jobs)
	ended := make(map[string]bool)
	for _, j := range v.Build.Jobs {
		ended[j.Name] = j.Status.Terminal()
	}
	estimates := p.api.Estimates(r.Context(), b)
	v.Inputs = inputLines(b.Inputs)
	v.Declared = p.declaredInputs(r, b)
	v.MissingInput = b.Status == fsm.Errored && slices.ContainsFunc(v.Declared, func(in declaredInput) bool { return in.Required && in.Value == "" })
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: fmt.Sprintf("%s/builds/%d/timeline", prefix, b.ID)}, &v.Timeline); err != nil {
		p.log.Debug("read timeline", "build", b.ID, "err", err) // the page is there without it
	}
	for j := range state.Jobs(b.ID) {
		card := jobCard{Job: api.ViewJob(state, j)}
		a, _ := j.Current()
		card.Steps = stepStatuses(&card.Job, a, -1)
		if n := len(card.Attempts); n > 0 {
			card.Current = card.Attempts[n-1]
		}
		for _, need := range card.Needs {
			if !ended[need] {
				card.Blockers = append(card.Blockers, need)
			}
		}
		card.Estimate = estimates[j.ID].Words(formatDuration)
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
	if n := len(v.Jobs); n > 1 && v.Jobs[0].Status == fsm.Passed { // the plan: who looks at jobs wants those that it brought
		v.Jobs = append(v.Jobs[1:n:n], v.Jobs[0])
	}
	p.page(w, r, "build", fmt.Sprintf("Build %d", b.ID), v)
}

// results are what the newest attempt that has some has left.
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

// explain asks the leader why jobs wait. Where there are many, the page names the command
// that asks for the rest.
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
	_, err := p.api.Do(r.WithContext(ctx), api.Call{Method: http.MethodGet, Path: prefix + "/jobs/why?jobs=" + strings.Join(ids, ",")}, &found)
	if err != nil {
		for _, c := range waiting {
			c.ExplainError = fmt.Sprintf("What it waits for can't be said now: %s.", err)
		}
	}
	for _, x := range found.Jobs {
		c := cards[x.Job]
		c.More = max(0, len(x.Reasons)-maxReasons)
		c.Reasons = x.Reasons[:len(x.Reasons)-c.More]
	}
}

// inputLines are inputs as the form has them: a line each, by their names. The further
// lines of a value begin with a space.
func inputLines(inputs map[string]string) string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(inputs)) {
		out.WriteString(name + "=" + strings.ReplaceAll(inputs[name], "\n", "\n ") + "\n")
	}
	return out.String()
}

func buildNotFound(id fsm.BuildID) *api.Problem {
	return newProblem(http.StatusNotFound, api.CodeNotFound, "there is no build %d: it never was, or it is older than the history that is kept", id)
}
