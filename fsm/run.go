package fsm

// This file describes the runs of a build's workflows. A run has no life cycle of its own: its status follows from its
// jobs. The build stores it, so that a list needs no jobs.

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// WorkflowRun is the part of a build that one workflow defines. A retry has the same ID and Number.
type WorkflowRun struct {
	ID      jobspec.RunID `json:"id" doc:"github.run_id"`
	Number  uint64        `json:"number" doc:"github.run_number"`
	Attempt int           `json:"attempt" doc:"github.run_attempt"`
	File    string        `json:"file" doc:"Path of the workflow"`
	Name    string        `json:"name" doc:"Name of the workflow, or else its path"`
	Title   string        `json:"title,omitempty" doc:"Value of run-name"`
	Reused  bool          `json:"reused,omitempty" doc:"True if the build retries only other jobs, and has a copy of this run's results"`
	Debug   bool          `json:"debug,omitempty" doc:"True if its jobs write debug messages"`

	Status     Status    `json:"status" doc:"Has the values of a build's outcome"`
	Result     Status    `json:"result,omitempty" doc:"Combined status of its ended jobs when it last ended or awaited approval"`
	CanceledBy string    `json:"canceled_by,omitempty"`
	StartedAt  time.Time `json:"started_at,omitzero"`
	EndedAt    time.Time `json:"ended_at,omitzero"`
}

// Has reports whether a job of the run's build belongs to the run.
func (r WorkflowRun) Has(j *Job) bool { return j.workflow() != nil && j.workflow().File == r.File }

// Names returns the names that select the run's workflow, in lower case. The most specific one is first.
func (r WorkflowRun) Names() []string {
	file := strings.ToLower(r.File)
	base := path.Base(file)
	return []string{file, base, strings.TrimSuffix(base, path.Ext(base)), strings.ToLower(r.Name)}
}

// Run returns the run of the workflow with a path, file name or name. ok is false unless one run matches best.
func (b *Build) Run(workflow string) (run WorkflowRun, ok bool) {
	best := -1
	for _, r := range b.Runs {
		if r.File == workflow {
			return r, true
		}

		switch rank := slices.Index(r.Names(), strings.ToLower(workflow)); {
		case rank < 0:
		case best < 0 || rank < best:
			run, ok = r, true
			best = rank
		case rank == best:
			run, ok = WorkflowRun{}, false
		}
	}
	return run, ok
}

// withProgress returns the run with the fields that follow from its jobs.
func (r WorkflowRun) withProgress(jobs []*Job) WorkflowRun {
	var started, ended time.Time
	r.CanceledBy = ""
	for _, j := range jobs {
		if j.TakenFrom != nil && !r.Reused {
			continue
		}
		if j.RunCanceled != nil {
			r.CanceledBy = j.RunCanceled.By
		}
		if !j.StartedAt.IsZero() && (started.IsZero() || j.StartedAt.Before(started)) {
			started = j.StartedAt
		}
		if j.EndedAt.After(ended) {
			ended = j.EndedAt
		}
	}

	r.StartedAt = started
	r.EndedAt = time.Time{}
	r.Status = openStatus(jobs, !started.IsZero())
	switch r.Status {
	case AwaitingApproval:
		r.Result = runResult(jobs)
	case "":
		r.Result = runResult(jobs)
		r.Status = r.Result
		r.EndedAt = ended
	}
	return r
}

// openStatus returns the status of a run, or "" if all its jobs have ended.
func openStatus(jobs []*Job, started bool) (status Status) {
	for _, j := range jobs {
		switch {
		case j.Status.Placed(), j.Status == Queued && started:
			return Running
		case j.Status == Queued:
			status = Queued
		case !j.Status.Terminal():
			status = cmp.Or(status, AwaitingApproval)
		}
	}
	return status
}

// runResult returns the combined status of the ended jobs of a run. It is Skipped if nothing ran.
func runResult(jobs []*Job) Status {
	result, ran := Passed, false
	for _, j := range jobs {
		j = j.lastRun().withRunCancel()
		ran = ran || j.doesWork()
		if !j.CountsAsPassed() && severity(j.Status) > severity(result) {
			result = j.Status
		}
	}

	if result == Passed && !ran {
		return Skipped
	}
	return result
}

// noteProgress makes updateRuns check the build of a job that has changed.
func (tx *txn) noteProgress(j *Job) {
	if j.workflow() != nil && !slices.Contains(tx.changedRuns, j.ID.Build) {
		tx.changedRuns = append(tx.changedRuns, j.ID.Build)
	}
}

// updateRuns stores the progress of the runs whose jobs have changed.
func (tx *txn) updateRuns() {
	for _, id := range tx.changedRuns {
		b, ok := tx.builds.Get(id.key())
		if !ok || len(b.Runs) == 0 {
			continue
		}

		jobs := make(map[string][]*Job, len(b.Runs))
		each(tx.jobs.Root(), id.key(), func(j *Job) {
			if w := j.workflow(); w != nil {
				jobs[w.File] = append(jobs[w.File], j)
			}
		})

		runs := make([]WorkflowRun, len(b.Runs))
		for i, r := range b.Runs {
			runs[i] = r.withProgress(jobs[r.File])
		}
		if !slices.Equal(runs, b.Runs) {
			next := *b
			next.Runs = runs
			tx.builds.Insert(id.key(), &next) // no index depends on the runs
		}
	}
	tx.changedRuns = nil
}
