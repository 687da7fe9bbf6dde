package api

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/insights"
)

// maxEstimateBuilds is the number of finished builds of the repository to measure.
const maxEstimateBuilds = 10

// Estimate predicts the timing of an unfinished job from earlier builds. Unknown values are zero.
type Estimate struct {
	Usual    time.Duration `json:"usual,omitempty" doc:"Median duration of the latest passed runs of the job, in nanoseconds"`
	BeginsIn time.Duration `json:"begins_in,omitempty" doc:"Time until the dependencies of a blocked job finish, in nanoseconds, assuming that no job waits for a node"`
	Left     time.Duration `json:"left,omitempty" doc:"Remaining time of a running job, in nanoseconds"`
}

// Describe returns the estimate as text, using format for durations.
func (e Estimate) Describe(format func(time.Duration) string) string {
	switch {
	case e.BeginsIn > 0:
		return "starts in about " + format(e.BeginsIn)
	case e.Left > 0:
		return "about " + format(e.Left) + " left; usually takes " + format(e.Usual)
	case e.Usual > 0:
		return "usually takes " + format(e.Usual)
	}
	return ""
}

// Estimates returns an estimate for each job of a build, based on the earlier builds that the caller may see.
func (s *Server) Estimates(ctx context.Context, b *fsm.Build) map[fsm.JobID]Estimate {
	return estimates(ctx, b, s.config.Now)
}

func estimates(ctx context.Context, b *fsm.Build, now func() time.Time) map[fsm.JobID]Estimate {
	if b.Status.Terminal() {
		return nil
	}
	state := stateOf(ctx)
	f := forecast{
		jobs: make(map[string]*fsm.Job), medians: medianDurations(ctx, b),
		now: now(), memo: make(map[fsm.JobID]forecastEnd),
	}
	for j := range state.Jobs(b.ID) {
		f.jobs[j.Name] = j
	}
	out := make(map[fsm.JobID]Estimate, len(f.jobs))
	for _, j := range f.jobs {
		out[j.ID] = f.estimate(j)
	}
	return out
}

// medianDurations returns the median duration of the passed runs of each job in the builds before b, by job name.
func medianDurations(ctx context.Context, b *fsm.Build) map[string]time.Duration {
	took := make(map[string][]time.Duration)
	measured := 0
	for r := range records(ctx, history.Query{Repo: b.Commit.Repo, Before: b.ID, Class: history.ClassVerdict}) {
		if measured++; measured > maxEstimateBuilds {
			break
		}
		for _, j := range r.Jobs {
			if d, ok := insights.RunTime(j, buildLookup(ctx)); ok {
				took[j.Name] = append(took[j.Name], d)
			}
		}
	}
	out := make(map[string]time.Duration, len(took))
	for name, all := range took {
		out[name] = insights.Median(all)
	}
	return out
}

// forecast predicts when the jobs of a build start and end, assuming that no job waits for a node.
type forecast struct {
	jobs    map[string]*fsm.Job
	medians map[string]time.Duration
	now     time.Time
	memo    map[fsm.JobID]forecastEnd // many dependency paths can lead to one job
}

// forecastEnd is the time until a job ends.
type forecastEnd struct {
	in time.Duration
	ok bool // false if it cannot be predicted
}

func (f *forecast) estimate(j *fsm.Job) (e Estimate) {
	if j.Status.Terminal() {
		return e
	}
	e.Usual = f.medians[j.Name]
	switch j.Status {
	case fsm.Blocked:
		e.BeginsIn, _ = f.startsIn(j)
	case fsm.Running:
		e.Left, _ = f.endsIn(j)
	}
	return e
}

// startsIn returns the time until all dependencies of j have finished. ok is false if a dependency is awaiting
// approval or has no history.
func (f *forecast) startsIn(j *fsm.Job) (in time.Duration, ok bool) {
	if j.Spec == nil {
		return 0, true
	}
	for _, name := range j.Spec.Needs {
		need := f.jobs[name]
		if need == nil {
			return 0, false
		}
		end, known := f.endsIn(need)
		if !known {
			return 0, false
		}
		in = max(in, end)
	}
	return in, true
}

func (f *forecast) endsIn(j *fsm.Job) (in time.Duration, ok bool) {
	end, known := f.memo[j.ID]
	if !known {
		end.in, end.ok = f.computeEnd(j)
		f.memo[j.ID] = end
	}
	return end.in, end.ok
}

func (f *forecast) computeEnd(j *fsm.Job) (in time.Duration, ok bool) {
	if j.Status.Terminal() {
		return 0, true
	}
	duration, known := f.medians[j.Name]
	if !known || j.Status == fsm.Held {
		return 0, false
	}
	if j.Status == fsm.Running {
		return max(0, duration-f.now.Sub(j.StartedAt)), true
	}
	start, known := f.startsIn(j)
	return start + duration, known
}
