package web

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// buildOverview is the data for the build view when no job is selected.
type buildOverview struct {
	Graph     *graph
	Notable   []*jobCard // the jobs of which there is more to say than the status
	Summaries []*jobCard // the jobs that wrote a summary
	Timeline  *api.Timeline

	CriticalPath *criticalPathView
	Coverage     []coverageRow
}

func (p *Pages) newOverview(r *http.Request, v *buildPage) *buildOverview {
	p.explain(r, v.Jobs)
	o := &buildOverview{Graph: drawGraph(v.Jobs), Notable: slices.Concat(v.Failed, v.Held)}
	for _, c := range v.Jobs {
		if !c.Failed() && !c.AwaitsApproval() && c.hasNotes() {
			o.Notable = append(o.Notable, c)
		}
		if c.Summary != "" {
			o.Summaries = append(o.Summaries, c)
		}
	}
	o.CriticalPath, o.Coverage = p.criticalPath(r, v.Build.ID), p.coverage(r, v.Build.ID)
	timeline := api.Call{Method: http.MethodGet, Path: fmt.Sprintf("%s/builds/%d/timeline", prefix, v.Build.ID)}
	if _, err := p.api.Do(r, timeline, &o.Timeline); err != nil {
		p.log.Debug("read timeline", "build", v.Build.ID, "error", err) // the page renders without a timeline
	} else {
		omitRepeatedTries(o.Timeline, v.Jobs)
	}
	return o
}

// omitRepeatedTries removes the events of all but the last of a job's attempts during an outage.
func omitRepeatedTries(t *api.Timeline, jobs []*jobCard) {
	byID := make(map[fsm.JobID]*jobCard)
	for _, c := range jobs {
		byID[c.ID] = c
	}

	all := len(t.Moments)
	t.Moments = slices.DeleteFunc(t.Moments, func(e api.TimelineEvent) bool {
		return e.Job != nil && byID[*e.Job] != nil && byID[*e.Job].AttemptTitle(e.Attempt) == ""
	})
	t.LeftOut += all - len(t.Moments)
}

// hasNotes reports whether the job's row in the overview would show more than its row in the list.
func (c *jobCard) hasNotes() bool {
	waits := c.Unexplained || c.ExplainError != "" || len(c.Reasons)+len(c.Blockers) > 0
	hasResults := c.Tests != nil || c.Artifacts != nil || c.Trigger != nil || len(c.Suggestions) > 0
	return waits || hasResults || c.Estimate != "" || statustext.Detail(c.Cause, c.Reason) != ""
}
