package web

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// criticalPathView is the data for the part critical-path: a row for each job, with bars on a common time axis.
type criticalPathView struct {
	Total   time.Duration
	Longest api.CriticalPathJob
	Rows    []criticalPathRow
}

type criticalPathRow struct {
	api.CriticalPathJob
	Bars []timeBar
}

// timeBar is a part of a row's bar. X and Width are percentages of the path.
type timeBar struct{ Class, X, Width string }

// criticalPath returns nil if the build has no critical path, or if it cannot be read. The page is useful without it.
func (p *Pages) criticalPath(r *http.Request, id fsm.BuildID) *criticalPathView {
	var path api.CriticalPath
	if err := p.read(r, fmt.Sprintf("/builds/%d/critical-path", id), url.Values{}, &path); err != nil {
		p.log.Debug("read critical path", "build", id, "error", err)
	}
	return drawCriticalPath(path)
}

func drawCriticalPath(path api.CriticalPath) *criticalPathView {
	if path.Total == 0 {
		return nil
	}
	v := &criticalPathView{Total: path.Total}
	percent := func(d time.Duration) string { return fmt.Sprintf("%.2f%%", 100*float64(d)/float64(path.Total)) }
	var at time.Duration
	for _, j := range path.Jobs {
		row := criticalPathRow{CriticalPathJob: j}
		add := func(class string, d time.Duration) {
			if d > 0 {
				row.Bars = append(row.Bars, timeBar{class, percent(at), percent(d)})
			}
			at += d
		}
		add("queue", j.Queue)
		add("retries", j.Retries)
		add("run", j.Run)
		v.Rows = append(v.Rows, row)
		if j.Total() > v.Longest.Total() {
			v.Longest = j
		}
	}
	return v
}

// HasRetries reports whether a job on the path had more than one attempt.
func (v *criticalPathView) HasRetries() bool {
	return slices.ContainsFunc(v.Rows, func(r criticalPathRow) bool { return r.Retries > 0 })
}
