package sim

import "time"

// Result counts what happened in a run.
type Result struct {
	Events           int
	Entries          int // in the Raft log
	Builds           int // accepted
	Attempts         int
	Terms            uint64
	Losses           int // attempts whose node was declared lost
	InheritedLosses  int // losses declared early because of the previous leader's SilenceReport
	RestartProbes    int // probes that found the host up and narwhal down
	Requeued         int // attempts that never started
	Stale            int // rejected reports
	Fenced           int // attempts that a node stopped because its lease expired
	Quarantined      int // jobs that have lost two nodes
	Retried          int // attempts that were retried after a delay
	Held             int // jobs that awaited approval
	Skipped          int
	Replaced         int           // jobs canceled by a newer build
	TimedOut         int           // attempts that the leader timed out
	Fired            int           // builds started by a schedule
	SplitSets        int           // sets of assignments that took more than one message
	AwaitingApproval int           // builds that only awaited approval
	Rollbacks        int           // pushes that returned a branch to an earlier commit
	Superseded       int           // late pushes after the build of the branch's head
	Took             time.Duration // virtual time
}

func (r *Result) add(o Result) {
	r.Events += o.Events
	r.Entries += o.Entries
	r.Builds += o.Builds
	r.Attempts += o.Attempts
	r.Terms += o.Terms
	r.Losses += o.Losses
	r.InheritedLosses += o.InheritedLosses
	r.RestartProbes += o.RestartProbes
	r.Requeued += o.Requeued
	r.Stale += o.Stale
	r.Fenced += o.Fenced
	r.Quarantined += o.Quarantined
	r.Retried += o.Retried
	r.Held += o.Held
	r.Skipped += o.Skipped
	r.Replaced += o.Replaced
	r.TimedOut += o.TimedOut
	r.Fired += o.Fired
	r.SplitSets += o.SplitSets
	r.AwaitingApproval += o.AwaitingApproval
	r.Rollbacks += o.Rollbacks
	r.Superseded += o.Superseded
	r.Took += o.Took
}
