package web

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// coverageRow is one job, or the total, in the template "coverage".
type coverageRow struct {
	api.JobCoverage
	IsTotal bool
	NoTotal string // replaces the figure
}

// coverage returns the coverage of a build's jobs, or none if it cannot be read.
func (p *Pages) coverage(r *http.Request, id fsm.BuildID) (rows []coverageRow) {
	var build api.BuildCoverage
	if err := p.read(r, fmt.Sprintf("/builds/%d/coverage", id), url.Values{}, &build); err != nil {
		p.log.Debug("read coverage", "build", id, "error", err)
	}

	switch t := build.Total; {
	case build.NoTotal != "":
		rows = append(rows, coverageRow{IsTotal: true, NoTotal: build.NoTotal})
	case t != nil && len(build.Jobs) > 1:
		total := api.JobCoverage{Covered: t.Covered, Total: t.Total, Partial: t.Partial, Base: t.Base}
		rows = append(rows, coverageRow{JobCoverage: total, IsTotal: true})
	}
	for _, j := range build.Jobs {
		rows = append(rows, coverageRow{JobCoverage: j})
	}
	return rows
}

// Percent returns the covered share, such as "81.3%".
func (c coverageRow) Percent() string { return display.Percent(c.Covered, c.Total) }

// Change returns the change against the base, which must exist.
func (c coverageRow) Change() string { return display.Change(c.Base.Change) }
