package sched

import (
	"fmt"
	"maps"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Grace periods between a job's timeout and the leader ending the attempt. timeoutSlack lets the node stop the job
// itself. uploadSlack also lets it save the job's caches, artifacts and checkpoints.
const (
	timeoutSlack = time.Minute
	uploadSlack  = 15 * time.Minute
)

// planTimeout limits a plan job, which has no timeout of its own. It is a backstop: the node limits each of the
// plan's few fetches to minutes.
const planTimeout = 2 * time.Hour

// startTimeout limits the time that an attempt may take to check out, pull images and start its services. It is a
// backstop: the node limits each of these steps and each engine call, and normally reports first.
const startTimeout = 3 * time.Hour

// timeout returns how long an attempt of the job may run. 0 means no limit.
func timeout(j *fsm.Job) time.Duration {
	if j.Kind == fsm.KindPlan || j.Spec == nil {
		return planTimeout
	}
	return j.Spec.Timeout
}

func slack(s *fsm.State, j *fsm.Job) time.Duration {
	if j.Kind == fsm.KindPlan || j.Spec == nil {
		return 0
	}
	declaresArchives := len(j.Spec.Cache)+len(s.BuildCacheTools(j)) > 0 || j.Spec.Artifacts != nil || j.Spec.HasCheckpoints()
	if declaresArchives || j.Spec.BuildsImages() || j.Spec.RunsActions() {
		return uploadSlack
	}
	return timeoutSlack
}

// phase is a timed part of an attempt: either its preparation or, once started, its run.
type phase struct {
	ref     fsm.AttemptRef
	started bool
}

// limit returns how long the phase may take. 0 means no limit.
func (p phase) limit(s *fsm.State, j *fsm.Job) time.Duration {
	switch t := timeout(j); {
	case !p.started:
		return startTimeout
	case t <= 0:
		return 0
	case j.Spec != nil && j.Spec.HasCleanup(): // the slack covers stopping the last cleanup step
		return t + pipeline.CleanupTimeout + slack(s, j)
	default:
		return t + slack(s, j)
	}
}

// timeoutCommand returns the command that ends an attempt whose phase took too long. An attempt that never started
// counts as a node failure and is retried elsewhere.
func (p phase) timeoutCommand(j *fsm.Job) fsm.Command {
	if !p.started {
		return fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: p.ref,
			Message: fmt.Sprintf("its node did not start it within %s", startTimeout)}}
	}
	return fsm.Command{ExpireAttempt: &fsm.ExpireAttempt{Ref: p.ref,
		Message: fmt.Sprintf("timed out after %s, and its node did not stop it", timeout(j))}}
}

// TimeoutTracker measures how long attempts take. Like Leases, it lives in the leader's memory and restarts with
// each leader, so that a clock step or a suspended host cannot time out every job in the cluster.
//
// It takes the time as an argument. It is not safe for concurrent use.
type TimeoutTracker struct {
	phases map[phase]*timedPhase
	calls  uint64 // of Overdue
}

type timedPhase struct {
	deadline time.Time // counts from when this leader first saw the phase; zero if there is no limit
	lastSeen uint64    // the value of calls
}

// NewTimeoutTracker returns a TimeoutTracker that has seen no attempts.
func NewTimeoutTracker() *TimeoutTracker { return &TimeoutTracker{} }

// Overdue returns the commands that end the attempts that have exceeded their limit. next is the earliest remaining
// deadline, or zero if there is none.
func (tr *TimeoutTracker) Overdue(s *fsm.State, now time.Time) (end []fsm.Command, next time.Time) {
	if tr.phases == nil {
		tr.phases = make(map[phase]*timedPhase)
	}
	tr.calls++

	placed := 0
	for j := range s.AllPlaced() {
		placed++
		a, _ := j.Current()
		p := phase{ref: j.Ref(a), started: !a.StartedAt.IsZero()}
		timed := tr.phases[p]
		if timed == nil {
			timed = &timedPhase{}
			if limit := p.limit(s, j); limit != 0 {
				timed.deadline = now.Add(limit)
			}
			tr.phases[p] = timed
		}
		timed.lastSeen = tr.calls
		if timed.deadline.IsZero() || timed.deadline.After(now) {
			next = earliest(next, timed.deadline)
		} else {
			end = append(end, p.timeoutCommand(j))
		}
	}

	if len(tr.phases) > placed {
		maps.DeleteFunc(tr.phases, func(_ phase, timed *timedPhase) bool { return timed.lastSeen != tr.calls })
	}
	return end, next
}
