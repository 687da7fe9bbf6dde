package sim

import "time"

// Result counts what a run has seen.
type Result struct {
	Events           int
	Entries          int // of the log
	Builds           int // accepted
	Attempts         int
	Terms            uint64
	Losses           int // attempts whose node was declared lost
	InheritedLosses  int // of them, those that were lost by what the leader before had told
	RestartProbes    int // how often a machine said that only narwhal is away
	Requeued         int // attempts that never began
	Stale            int // reports that were refused
	Fenced           int // attempts that a node ended itself since its lease ran out
	Quarantined      int // jobs that have lost two nodes
	Retried          int // attempts that ended for the infrastructure's causes, and were tried again
	Held             int // jobs that waited for a person
	Skipped          int
	Replaced         int           // jobs that gave way to a newer build
	TimedOut         int           // attempts that the leader declared over
	Fired            int           // builds that the clock started
	SplitSets        int           // sets of attempts that took more than one message
	AwaitingApproval int           // builds that waited for nothing but people
	Rollbacks        int           // pushes that returned a branch to an earlier commit
	Superseded       int           // late pushes after the build of the branch's head
	Took             time.Duration // virtual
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
