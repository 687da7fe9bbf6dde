package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/job/coverage"
)

// BuildCoverage holds the coverage of a build and of its jobs.
type BuildCoverage struct {
	Build fsm.BuildID   `json:"build"`
	Jobs  []JobCoverage `json:"jobs"`

	Total   *TotalCoverage `json:"total,omitempty"`
	NoTotal string         `json:"no_total,omitempty" doc:"Why the jobs could not be merged"`
}

// TotalCoverage is the coverage of all jobs of a build. A line counts once, and is covered if any job covers it.
type TotalCoverage struct {
	Covered int           `json:"covered"`
	Total   int           `json:"total"`
	Partial string        `json:"partial,omitempty" doc:"Why the figure may lack some tests, and is not compared"`
	Base    *BaseCoverage `json:"base,omitempty" doc:"The same jobs on the base branch; absent if no recent build has them"`
}

// JobCoverage holds the coverage of the last attempt of a job.
type JobCoverage struct {
	Job     fsm.JobID     `json:"job"`
	Name    string        `json:"name"`
	Covered int           `json:"covered" doc:"Lines that ran, or statements for a Go profile"`
	Total   int           `json:"total"`
	Partial string        `json:"partial,omitempty" doc:"Why the figure may lack some tests, and is not compared"`
	Base    *BaseCoverage `json:"base,omitempty" doc:"The same job on the base branch; absent if no recent build has it"`
}

// BaseCoverage is the coverage to which a job's or a build's is compared.
type BaseCoverage struct {
	Build   fsm.BuildID `json:"build"`
	Branch  string      `json:"branch"`
	Covered int         `json:"covered"`
	Total   int         `json:"total"`
	Change  float64     `json:"change" doc:"The job's coverage minus this one, in percentage points"`

	IsMergeBase bool `json:"is_merge_base,omitempty" doc:"The build is of the newest commit that both branches contain"`
}

func registerCoverage(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "build-coverage", Method: http.MethodGet, Path: prefix + "/builds/{id}/coverage", Tags: []string{"builds"},
		Summary: "Get the coverage of a build, and its change against the base", Middlewares: reg.withETag(fromState),
	}, buildCoverage)
}

func buildCoverage(ctx context.Context, in *buildInput) (*struct{ Body BuildCoverage }, error) {
	state := stateOf(ctx)
	b, ok := state.Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}
	out := BuildCoverage{Build: b.ID, Jobs: []JobCoverage{}}
	record := state.Record(b)
	for _, j := range record.Jobs {
		if c, ok := coverageOf(j); ok {
			out.Jobs = append(out.Jobs, c)
		}
	}

	var err error
	if out.Total, err = totalCoverageOf(record); err != nil {
		out.NoTotal = err.Error()
	}
	out.addBases(ctx, record)
	return &struct{ Body BuildCoverage }{out}, nil
}

// coverageOf returns a job's coverage without its base, and false if it has none.
func coverageOf(j *fsm.Job) (JobCoverage, bool) {
	a, _ := j.Current()
	if a.Coverage == nil || a.Coverage.Total <= 0 {
		return JobCoverage{}, false
	}
	c := JobCoverage{Job: j.ID, Name: j.Name, Covered: a.Coverage.Covered, Total: a.Coverage.Total}
	switch {
	case a.Coverage.Incomplete:
		c.Partial = "a report could not be read"
	case a.Status != fsm.Passed:
		c.Partial = "the job did not pass"
	case j.Spec.Shard.Total > 1:
		c.Partial = "one part of a parallel job"
	}
	return c, true
}

// totalCoverageOf merges the coverage of a build's jobs. It returns nil if none has coverage.
func totalCoverageOf(record *fsm.BuildRecord) (*TotalCoverage, error) {
	var all []*fsm.Coverage
	for _, j := range record.Jobs {
		if a, _ := j.Current(); a.Coverage != nil {
			all = append(all, a.Coverage)
		}
	}

	covered, total, err := coverage.Total(all)
	if err != nil || total <= 0 {
		return nil, err
	}
	return &TotalCoverage{Covered: covered, Total: total, Partial: whyTotalIsPartial(record)}, nil
}

// whyTotalIsPartial returns TotalCoverage.Partial.
func whyTotalIsPartial(record *fsm.BuildRecord) string {
	if !record.Build.Result().Terminal() {
		return "the build has not finished"
	}

	names := namesWithCoverage(record)
	for _, j := range record.Jobs {
		switch a, _ := j.Current(); {
		case a.Coverage != nil && a.Coverage.Incomplete:
			return "a report could not be read"
		case j.Status != fsm.Passed && slices.Contains(names, testhistory.GroupName(j)): // also a shard without a report
			return "a job did not pass"
		}
	}
	return ""
}
