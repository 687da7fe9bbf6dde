package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/insights"
)

// Insights has the statistics of a repository's jobs.
type Insights struct {
	Repo  string `json:"repo"`
	Ref   string `json:"ref,omitempty" doc:"Ref of the default branch; absent for all branches"`
	Trend Trend  `json:"trend" doc:"The builds that were measured, newest first"`

	PathTime   time.Duration `json:"critical_path_time" doc:"Mean length of the critical paths, in nanoseconds"`
	PathBuilds int           `json:"critical_path_builds" doc:"Number of builds whose critical path counts; retries of only some jobs do not"`

	Jobs        []JobInsights `json:"jobs" doc:"Up to 100 jobs; the one that adds the most to the critical paths is first"`
	OmittedJobs int           `json:"omitted_jobs,omitempty" doc:"Number of further jobs"`
}

// CriticalPath is the chain of jobs that determined the duration of a build.
type CriticalPath struct {
	Build fsm.BuildID       `json:"build"`
	Total time.Duration     `json:"total" doc:"Queue and run time of the jobs, in nanoseconds"`
	Jobs  []CriticalPathJob `json:"jobs" doc:"First job first; empty while a job is queued or running"`
}

// The parts of Insights and CriticalPath.
type (
	// JobInsights has the statistics of the jobs with one name.
	JobInsights = insights.JobInsights
	// JobStatistics summarizes the attempts of a job in some builds.
	JobStatistics = insights.JobStatistics
	// CriticalPathJob is a job on the critical path of a build.
	CriticalPathJob = insights.CriticalPathJob
)

// InsightsFilter selects the builds and jobs of Insights.
type InsightsFilter struct {
	Repo        string `query:"repo" required:"true" minLength:"1" maxLength:"1024" example:"acme/api"`
	AllBranches bool   `query:"all_branches" doc:"Measure all builds, also of pull requests and tags, instead of those of the default branch"`
	Builds      int    `query:"builds" minimum:"1" maximum:"500" default:"100" doc:"Number of latest builds to measure"`
	Job         string `query:"job" maxLength:"1024" doc:"List only the instances of this matrix or parallel job"`
}

func registerInsights(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-insights", Method: http.MethodGet, Path: prefix + "/insights", Tags: []string{"repositories"},
		Summary: "Get the duration, queue time and failure rate of a repository's jobs, and their share of the critical path",
		Description: "It measures the latest builds whose result is passed, failed or errored, " +
			"and stops early when they have 10,000 jobs.",
		Middlewares: reg.withETag(fromState),
	}, showInsights)
	huma.Register(reg.api, huma.Operation{
		OperationID: "build-critical-path", Method: http.MethodGet, Path: prefix + "/builds/{id}/critical-path",
		Tags: []string{"builds"}, Summary: "Get the chain of jobs that determined the duration of a build",
		Middlewares: reg.withETag(fromState),
	}, showCriticalPath)
}

func showInsights(ctx context.Context, in *struct {
	ReadInput
	InsightsFilter
},
) (*struct{ Body Insights }, error) {
	if p := checkRepoExists(ctx, in.Repo); p != nil {
		return nil, p
	}
	q := history.Query{Repo: in.Repo, Class: history.ClassVerdict}
	if !in.AllBranches {
		q.Ref, q.Class = stateOf(ctx).DefaultRef(in.Repo), q.Class|history.ClassHead
	}
	out := Insights{Repo: in.Repo, Ref: q.Ref, Trend: Trend{}}
	collector := insights.Collector{Lookup: buildLookup(ctx), Only: in.Job}
	for r := range records(ctx, q) {
		b := r.Build
		endedAt := cmp.Or(b.EndedAt, b.AwaitingSince, b.CreatedAt)
		out.Trend = append(out.Trend, TrendBuild{Build: b.ID, Status: b.Result(), Took: b.Duration(), EndedAt: endedAt})
		if !collector.Add(r) || len(out.Trend) == in.Builds {
			break
		}
	}
	out.PathTime, out.PathBuilds = collector.PathTime()
	out.Jobs, out.OmittedJobs = collector.Jobs()
	return &struct{ Body Insights }{out}, nil
}

func showCriticalPath(ctx context.Context, in *buildInput) (*struct{ Body CriticalPath }, error) {
	state := stateOf(ctx)
	b, ok := state.Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}
	out := CriticalPath{Build: b.ID, Jobs: insights.Path(state.Record(b), buildLookup(ctx))}
	for _, j := range out.Jobs {
		out.Total += j.Total()
	}
	return &struct{ Body CriticalPath }{out}, nil
}

// buildLookup finds builds in the request's state and history, for the waits of trigger jobs.
func buildLookup(ctx context.Context) insights.BuildLookup {
	view := historyOf(ctx)
	return func(id fsm.BuildID) (*fsm.Build, bool) {
		if e, ok := view.Lookup(id); ok {
			return view.Build(e)
		}
		return nil, false
	}
}
