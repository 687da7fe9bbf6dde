package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/history/testhistory"
)

// Limits on the search for a job's earlier coverage.
const (
	maxCoverageBases = 30 // builds of the base branch
	maxRetryChain    = 30 // retries of retries
)

// BuildCoverage holds the coverage of the jobs of a build. It has no total, because jobs may cover the same lines.
type BuildCoverage struct {
	Build fsm.BuildID   `json:"build"`
	Jobs  []JobCoverage `json:"jobs"`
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

// BaseCoverage is the coverage to which a job's is compared.
type BaseCoverage struct {
	Build   fsm.BuildID `json:"build"`
	Branch  string      `json:"branch"`
	Covered int         `json:"covered"`
	Total   int         `json:"total"`
	Change  float64     `json:"change" doc:"The job's coverage minus this one, in percentage points"`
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
	for j := range state.Jobs(b.ID) {
		if c, ok := coverageOf(j); ok {
			out.Jobs = append(out.Jobs, c)
		}
	}
	addBaseCoverage(ctx, b, out.Jobs)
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

// addBaseCoverage compares the jobs to those of the same name on the base branch: a pull request's target, or else the
// default branch. It prefers the build of the commit that b's changes start from, and otherwise takes the newest one
// before b. Only builds of that branch's head count, so no other ref and no upload can supply a base.
func addBaseCoverage(ctx context.Context, b *fsm.Build, jobs []JobCoverage) {
	pending := make(map[string]*JobCoverage)
	for i := range jobs {
		if jobs[i].Partial == "" {
			pending[jobs[i].Name] = &jobs[i]
		}
	}
	if len(pending) == 0 {
		return
	}
	ref := stateOf(ctx).DefaultRef(b.Commit.Repo)
	if b.Commit.PullRequest != 0 && b.Commit.Base != "" {
		ref = "refs/heads/" + b.Commit.Base
	}
	q := history.Query{Repo: b.Commit.Repo, Ref: ref, Class: history.ClassHead, Before: sourceChosenAt(ctx, b)}
	start, searched := cmp.Or(b.Merge.Base, b.Commit.Before), 0
	for base := range records(ctx, q) {
		sha := base.Build.Commit.SHA
		if (sha != b.Commit.SHA || b.Commit.Ref != ref) && testhistory.Comparable(b, base.Build) {
			setBaseCoverage(pending, base, start == "" || sha == start)
		}
		if searched++; len(pending) == 0 || searched == maxCoverageBases {
			return
		}
	}
}

// sourceChosenAt returns the first build in b's chain of retries that ran the same code. A retry that merges a pull
// request into a newer base runs other code.
func sourceChosenAt(ctx context.Context, b *fsm.Build) fsm.BuildID {
	lookup := buildLookup(ctx)
	for range maxRetryChain {
		if b.RetryOf == 0 {
			break
		}
		retried, ok := lookup(b.RetryOf)
		if !ok || retried.Merge.Base != b.Merge.Base {
			break
		}
		b = retried
	}
	return b.ID
}

// setBaseCoverage uses base for the pending jobs that have no base yet. If final is true, it also replaces a base,
// and the job is no longer pending.
func setBaseCoverage(pending map[string]*JobCoverage, base *fsm.BuildRecord, final bool) {
	for _, j := range base.Jobs {
		c := pending[j.Name]
		if c == nil || c.Base != nil && !final {
			continue
		}
		earlier, ok := coverageOf(j)
		if !ok || earlier.Partial != "" {
			continue
		}
		c.Base = &BaseCoverage{
			Build: base.Build.ID, Branch: base.Build.Commit.Branch(), Covered: earlier.Covered, Total: earlier.Total,
			Change: 100 * (float64(c.Covered)/float64(c.Total) - float64(earlier.Covered)/float64(earlier.Total)),
		}
		if final {
			delete(pending, j.Name)
		}
	}
}
