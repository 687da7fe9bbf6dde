package api

// A partial retry reuses the results of the build that it names. If that build has already been retried in part, those
// results are out of date: a failure would return, and a deployment would run twice. So the request applies to the newest
// of those retries.

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// maxPartialRetries limits the retries of a build that latestResults reads.
const maxPartialRetries = 100

// latestResults returns the build that a partial retry of b applies to, and a state that has it. key is that of the request.
// A repeated request gets the same build again.
func latestResults(ctx context.Context, b *fsm.Build, key string) (*fsm.State, *fsm.Build, *Problem) {
	if b.Status == fsm.Passed {
		return stateOf(ctx), b, nil
	}

	view, latest := historyOf(ctx), b
	for builds, i := []*fsm.Build{b}, 0; i < len(builds); i++ {
		state := view.StateWith(builds[i].ID)
		if i > 0 && !reusesResults(state, builds[i]) {
			continue
		}

		retries := view.Retries(builds[i], maxPartialRetries-len(builds))
		if slices.ContainsFunc(retries, func(r *fsm.Build) bool { return r.Key == key }) || wasReopenedBy(state, builds[i], key) {
			return state, builds[i], HistoryProblem(ctx)
		}

		builds = append(builds, retries...)
		if builds[i].ID > latest.ID {
			latest = builds[i]
		}
	}
	return view.StateWith(latest.ID), latest, HistoryProblem(ctx)
}

// reusesResults reports whether b is a partial retry that has its jobs.
func reusesResults(s *fsm.State, b *fsm.Build) bool {
	plan, ok := s.Job(fsm.JobID{Build: b.ID})
	return b.Jobs > 1 && (b.Replans || ok && plan.TakenFrom != nil)
}

// wasReopenedBy reports whether the request with a key has retried jobs within b.
func wasReopenedBy(s *fsm.State, b *fsm.Build, key string) bool {
	for j := range s.Jobs(b.ID) {
		for _, run := range j.EarlierRuns {
			if run.Key == key {
				return true
			}
		}
	}
	return false
}

// sameJob returns the job of b that stands for j, a job of an earlier build of the commit, or nil.
func sameJob(s *fsm.State, b *fsm.Build, j *fsm.Job) *fsm.Job {
	for other := range s.Jobs(b.ID) {
		if other.Name == j.Name && other.Kind == j.Kind {
			return other
		}
	}
	return nil
}

// jobToRetry returns the job that a retry of j, which is in b, applies to, and its build. A job that has passed can always
// run again, as for a rollback, even if a later retry has kept it from running.
func jobToRetry(ctx context.Context, b *fsm.Build, j *fsm.Job, key string) (*fsm.Build, *fsm.Job, *Problem) {
	if j.ID.Seq == 0 {
		return b, j, nil
	}

	state, latest, p := latestResults(ctx, b, key)
	if p != nil || latest.ID == b.ID {
		return b, j, p
	}

	same := sameJob(state, latest, j)
	if same == nil || j.Status == fsm.Passed && len(same.Attempts) == 0 && same.Status != fsm.Passed {
		return b, j, nil
	}
	return latest, same, nil
}
