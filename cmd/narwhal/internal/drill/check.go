package drill

import (
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// fault describes the fault that a round injected.
type fault struct {
	victim    fsm.NodeID
	losesJobs bool      // the victim's jobs are expected to be lost
	term      uint64    // the victim's last term as leader; 0 if it was not the leader
	at        time.Time // on the leader's clock
}

// acceptedTerm returns the latest Raft term in which one of the builds was accepted. All builds are accepted before
// the fault.
func acceptedTerm(builds []buildHistory) uint64 {
	newest := uint64(0)
	for _, b := range builds {
		for _, event := range b.events {
			if event.What == fsm.TimelineAccepted.String() {
				newest = max(newest, event.Term)
			}
		}
	}
	return newest
}

// firstDispatch returns the time of the first job assignment in a Raft term later than afterTerm. The time is on the
// clock of that term's leader.
func firstDispatch(builds []buildHistory, afterTerm uint64) (first time.Time, ok bool) {
	for _, b := range builds {
		for _, event := range b.events {
			if event.What == fsm.TimelineAssigned.String() && event.Term > afterTerm && (!ok || event.At.Before(first)) {
				first, ok = event.At, true
			}
		}
	}
	return first, ok
}

// check adds a finished build to the round's counts.
func (r *Round) check(b buildHistory, f fault) {
	r.Builds++
	if b.Status != fsm.Passed {
		r.Lost++
	}
	for _, j := range b.Jobs {
		passed := 0
		for _, a := range j.Attempts {
			if a.Status == fsm.Passed {
				passed++
			}
			mustSurvive := a.Node != f.victim || !f.losesJobs
			if a.Status != fsm.Passed && mustSurvive && f.interrupted(b, j.ID, a.N) {
				r.Disturbed++
			}
		}
		r.Doubled += max(0, passed-1)
	}
}

// interrupted reports whether attempt n of a job started before the fault and had not ended by then.
func (f fault) interrupted(b buildHistory, job fsm.JobID, n int) bool {
	started, ended := false, false
	for _, event := range b.events {
		if event.Job == nil || *event.Job != job || event.Attempt != n {
			continue
		}
		switch event.What {
		case fsm.TimelineStarted.String():
			started = f.isAfter(event)
		case fsm.TimelineFinished.String(), fsm.TimelineLost.String(), fsm.TimelineReturned.String(), fsm.TimelineExpired.String():
			ended = f.isAfter(event)
		}
	}
	return started && !ended
}

// isAfter reports whether the fault happened after a timeline event. It compares terms if the fault caused an
// election, and otherwise times on the leader's clock.
func (f fault) isAfter(event api.TimelineEvent) bool {
	if f.term > 0 {
		return event.Term <= f.term
	}
	return event.At.Before(f.at)
}

// rerun holds the times, on the leader's clock, at which a job was lost with its node and started again.
type rerun struct{ lost, started time.Time }

// reruns returns the jobs of a build that were lost with the node and then started again.
func reruns(b buildHistory, node fsm.NodeID) (all []rerun) {
	for _, j := range b.Jobs {
		for i, a := range j.Attempts {
			if a.Node == node && a.Cause == fsm.CauseNodeLost && i+1 < len(j.Attempts) && !j.Attempts[i+1].StartedAt.IsZero() {
				all = append(all, rerun{lost: a.EndedAt, started: j.Attempts[i+1].StartedAt})
			}
		}
	}
	return all
}
