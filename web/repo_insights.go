package web

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// queueFloor is the lowest top of a queue time's axis.
const queueFloor = 10 * time.Second

// insightsPage is the data for repo_insights.html.
type insightsPage struct {
	api.Insights
	Head  repoHead
	Rows  []jobInsightsRow
	Chart *trend

	Coverage      []coverageRow // of CoverageBuild, the newest build that passed
	CoverageBuild fsm.BuildID

	// The page's query parameters. They are empty for the default branch, the default number of builds and all jobs.
	Branches, Builds, Job string
}

type jobInsightsRow struct {
	api.JobInsights
	DurationChart, QueueChart, FailureChart *sparkline
}

func (p *Pages) repoInsights(w http.ResponseWriter, r *http.Request, head repoHead) {
	q := r.URL.Query()
	v := insightsPage{Head: head, Branches: q.Get("branches"), Builds: q.Get("builds"), Job: q.Get("job")}
	if v.Branches != "" && v.Branches != "all" {
		p.Problem(w, r, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid,
			"branches: want all, or omit it for the default branch"))
		return
	}
	filter := url.Values{
		"repo": {head.Name}, "all_branches": {strconv.FormatBool(v.Branches != "")}, "builds": {v.Builds}, "job": {v.Job},
	}
	if err := p.read(r, "/insights", filter, &v.Insights); err != nil {
		p.fail(w, r, err)
		return
	}
	v.Chart = drawTrend(v.Trend)
	if i := slices.IndexFunc(v.Trend, func(b api.TrendBuild) bool { return b.Status == fsm.Passed }); i >= 0 {
		v.CoverageBuild, v.Coverage = v.Trend[i].Build, p.coverage(r, v.Trend[i].Build)
	}
	for _, j := range v.Jobs {
		v.Rows = append(v.Rows, jobInsightsRow{
			JobInsights:   j,
			DurationChart: durationLine(j.Periods, func(s api.JobStatistics) time.Duration { return s.Duration }, 0),
			QueueChart:    durationLine(j.Periods, func(s api.JobStatistics) time.Duration { return s.Queue }, queueFloor),
			FailureChart:  failureBars(j.Periods),
		})
	}
	p.page(w, r, "repo_insights", head.title(), v)
}

// With returns the page's URL with one query parameter changed.
func (v insightsPage) With(name, value string) string {
	q := url.Values{"branches": {v.Branches}, "builds": {v.Builds}, "job": {v.Job}}
	q.Set(name, value)
	maps.DeleteFunc(q, func(_ string, values []string) bool { return values[0] == "" })
	return strings.TrimSuffix(repoTabURL(v.Repo, insightsTab)+"&"+q.Encode(), "&")
}

// Oldest returns the oldest build that was measured. There must be one.
func (v insightsPage) Oldest() api.TrendBuild { return v.Trend[len(v.Trend)-1] }
