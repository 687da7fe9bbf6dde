package runner

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// state is the state of an attempt on this node.
//
//	running ──▶ canceling ─┬▶ ended ──▶ closed, or dropped
//	   │  └───▶ fencing ───┘    ▲
//	   │  └───▶ shuttingDown ───┤
//	   │  └─────────────────────┘
//	   └──────▶ aborting ─────────────▶ dropped
//
// The state only ever moves to a higher value.
type state int

const (
	running      state = iota + 1 // in the ledger; being prepared, running or adopted
	canceling                     // stopping on request; will report Canceled
	fencing                       // stopping because the lease expired; will report node_lost
	shuttingDown                  // stopping because narwhal is exiting; will report node_lost
	aborting                      // stopping because it was superseded; will not report
	ended                         // the outcome is in the ledger, awaiting acknowledgement
	closed                        // a leader accepted the outcome
	dropped                       // superseded; the outcome was not reported, or was rejected as stale
)

// String returns the name used in logs and test scripts.
func (s state) String() string {
	names := []string{"unknown", "running", "canceling", "fencing", "leaving", "aborting", "ended", "closed", "dropped"}
	return names[s]
}

// alive reports whether the attempt may have running processes.
func (s state) alive() bool { return s >= running && s <= aborting }

// verb is the kind of an action.
type verb string

const (
	start      verb = "start"  // add the attempt to the ledger and run it
	cancel     verb = "cancel" // stop the attempt and report the outcome
	abort      verb = "abort"  // stop the superseded attempt, discard its result, keep its log
	refuse     verb = "refuse" // report the attempt as canceled without starting it
	reportLost verb = "disown" // report node_lost: the attempt was dropped but is still assigned
	resync     verb = "resync" // the job description is missing: reconnect to get all assignments again
)

type action struct {
	verb verb
	ref  fsm.AttemptRef
}

// reconcile compares this node's attempts with the leader's assignments and returns the actions to take. It is pure
// and may be called at any time with the latest inputs. Applying an action changes have, so each action is returned
// only once.
//
//   - At most one attempt of a job is alive. A newer attempt starts only after the older one has stopped, and an
//     attempt older than one already seen never starts.
//   - No attempt starts twice, because closed attempts are remembered.
//   - A list of assignments that is older than an attempt does not supersede it, because it may come from a deposed
//     leader. A list from a later epoch does, whatever its index: the cluster was restored and has forgotten the
//     attempt.
func reconcile(have map[fsm.AttemptRef]state, want link.Wanted) []action {
	var actions []action
	known := func(t fsm.Token) bool { return t.Index <= want.Index || t.Epoch < want.Epoch }
	wanted := make(map[fsm.AttemptRef]bool, len(want.Attempts))
	for _, a := range want.Attempts {
		wanted[a.Ref] = true
	}
	for _, ref := range sortedByJob(have) {
		s := have[ref]
		if !wanted[ref] && s.alive() && s != aborting && known(ref.Token) {
			actions = append(actions, action{abort, ref})
		}
	}
	newest, busy := summarizeJobs(have)
	for _, a := range want.Attempts {
		if v := decideAction(have[a.Ref], a, newest[a.Ref.Job], busy[a.Ref.Job]); v != "" {
			actions = append(actions, action{v, a.Ref})
			busy[a.Ref.Job] = busy[a.Ref.Job] || v == start
		}
	}
	return actions
}

// decideAction returns the action for one assignment, or "". s is the attempt's local state, or 0 if it is unknown
// here.
func decideAction(s state, a link.Assignment, newest fsm.Token, busy bool) verb {
	switch {
	case s == running && a.Cancel:
		return cancel
	case s == dropped:
		return reportLost
	case s != 0:
		return ""
	case tokenLess(a.Ref.Token, newest):
		return "" // stale: this node has seen a newer attempt
	case a.Cancel:
		return refuse
	case busy:
		return "" // reconciled again when the older attempt has stopped
	case a.Work == nil:
		return resync
	default:
		return start
	}
}

// summarizeJobs returns, for each job, the newest token known on this node and whether an attempt is alive.
func summarizeJobs(states map[fsm.AttemptRef]state) (newest map[fsm.JobID]fsm.Token, busy map[fsm.JobID]bool) {
	newest, busy = map[fsm.JobID]fsm.Token{}, map[fsm.JobID]bool{}
	for ref, s := range states {
		if tokenLess(newest[ref.Job], ref.Token) {
			newest[ref.Job] = ref.Token
		}
		if s.alive() {
			busy[ref.Job] = true
		}
	}
	return newest, busy
}

func tokenLess(a, b fsm.Token) bool {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Index, b.Index)) < 0
}

func sortedByJob(states map[fsm.AttemptRef]state) []fsm.AttemptRef {
	refs := make([]fsm.AttemptRef, 0, len(states))
	for ref := range states {
		refs = append(refs, ref)
	}
	slices.SortFunc(refs, func(a, b fsm.AttemptRef) int {
		return cmp.Or(cmp.Compare(a.Job.Build, b.Job.Build), cmp.Compare(a.Job.Seq, b.Job.Seq), cmp.Compare(a.N, b.N))
	})
	return refs
}

// finalOutcome returns the outcome to report for an attempt in state s whose job ended with o. report is false if
// the attempt was superseded.
func finalOutcome(s state, o fsm.Outcome) (result fsm.Outcome, report bool) {
	switch s {
	case aborting:
		return fsm.Outcome{}, false
	case canceling:
		if o.Status == fsm.Passed {
			return o, true // it passed before the cancellation took effect
		}
		o.Status, o.Cause, o.Message = fsm.Canceled, fsm.CauseCanceled, "stopped on request"
	case shuttingDown:
		if o.Status == fsm.Passed {
			return o, true
		}
		o.Status, o.Cause, o.Message = fsm.Errored, fsm.CauseNodeLost, "stopped: narwhal was shut down on this node"
	case fencing:
		o.Status, o.Cause, o.Plan, o.Packed = fsm.Errored, fsm.CauseNodeLost, nil, nil
		o.Message = "fenced: the node could not reach the leader before its lease expired, so it stopped the job"
	}
	return o, true
}
