package sched

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
)

// This file keeps the jobs that wait for a server in the queue. They take turns to try it, so that a long queue does not
// multiply the requests. When one starts, fsm.Apply releases the others.

const (
	// After maxQuickTries attempts of one job, which the default wait does not reach, the interval is slowRetryInterval.
	maxQuickTries     = 200
	slowRetryInterval = 5 * time.Minute
)

// outageKey identifies the jobs that take turns. Those of another repository or trust level cannot delay them.
type outageKey struct {
	repo  string
	level fsm.TrustLevel
	cause fsm.Cause
}

type outage struct {
	jobs    []*fsm.Job
	lastTry time.Time
}

func outageOf(s *fsm.State, j *fsm.Job, failed *fsm.Attempt) outageKey {
	b, _ := s.Build(j.ID.Build)
	return outageKey{j.Repo, s.Trust(b), failed.Cause}
}

func lastAttempt(j *fsm.Job) *fsm.Attempt { return &j.Attempts[len(j.Attempts)-1] }

// waitsForServer reports whether a queued job waits for the end of an outage.
func waitsForServer(j *fsm.Job, now time.Time) bool {
	return j.WaitsUntil.After(now) && lastAttempt(j).EndedAt.Sub(now) < maxClockSkew
}

// holdForOutages sets r.waiting to the jobs that wait for a server and do not have their turn. One that has failed on
// only one host stays in the queue for the others, because that host's network may be the cause.
func (r *round) holdForOutages() {
	if !r.queue.hasOutages {
		return
	}

	outages := r.outages()
	if len(outages) == 0 {
		return
	}

	r.waiting = make(map[fsm.JobID]bool)
	for _, o := range outages {
		slices.SortStableFunc(o.jobs, func(a, b *fsm.Job) int { return lastAttempt(a).EndedAt.Compare(lastAttempt(b).EndedAt) })

		interval := failedstart.RetryInterval
		if len(o.jobs[0].Attempts) > maxQuickTries {
			interval = slowRetryInterval
		}

		// If the job that has its turn finds no host, the next one joins it after another interval.
		turns := max(int(r.now.Sub(o.lastTry)/interval), 0)
		for _, j := range o.jobs[min(turns, len(o.jobs)):] {
			r.waiting[j.ID] = true
			r.due = earliest(r.due, j.WaitsUntil, o.lastTry.Add(time.Duration(turns+1)*interval))
		}
	}

	r.queue.jobs = slices.DeleteFunc(r.queue.jobs, func(j *fsm.Job) bool { return r.waiting[j.ID] && !failedOnOneHost(j) })
}

// outages groups the waiting jobs of the queue.
func (r *round) outages() map[outageKey]*outage {
	s := r.sel.state
	outages := make(map[outageKey]*outage)
	for _, j := range r.queue.jobs {
		if !waitsForServer(j, r.now) {
			continue
		}

		key := outageOf(s, j, lastAttempt(j))
		if outages[key] == nil {
			outages[key] = &outage{}
		}

		o := outages[key]
		o.jobs = append(o.jobs, j)
		o.lastTry = latest(o.lastTry, lastAttempt(j).EndedAt)
	}
	if len(outages) == 0 {
		return nil
	}

	for j := range s.AllPlaced() {
		n := len(j.Attempts)
		if n < 2 || !j.Attempts[n-2].FailedStart.Waits() || lastAttempt(j).AssignedAt.Sub(r.now) >= maxClockSkew {
			continue
		}
		if o := outages[outageOf(s, j, &j.Attempts[n-2])]; o != nil {
			o.lastTry = latest(o.lastTry, lastAttempt(j).AssignedAt)
		}
	}
	return outages
}

func outageTries(j *fsm.Job) (n int) {
	for i := range j.Attempts {
		if j.Attempts[i].FailedStart.Waits() {
			n++
		}
	}
	return n
}

func failedOnOneHost(j *fsm.Job) bool {
	host := lastAttempt(j).Node
	return !slices.ContainsFunc(j.Attempts, func(a fsm.Attempt) bool { return a.FailedStart.Waits() && a.Node != host })
}

func outageMessage(j *fsm.Job, now time.Time) string {
	minutes := (j.WaitsUntil.Sub(now) + time.Minute - 1) / time.Minute
	return fmt.Sprintf("waiting up to %dm for a server that is down or rate-limited: %s", minutes, lastAttempt(j).Message)
}
