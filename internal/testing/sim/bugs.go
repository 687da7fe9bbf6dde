package sim

import (
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Bugs are planted faults of the design. Each must be found within some seeds:
// that shows what the checks are worth. A bug that would lie inside fsm or sched
// is emulated by changing what goes in or what comes out.
type Bugs struct {
	// Of the road to the log.
	AckBuildEarly     bool // a delivery is answered when it is submitted, not when it is committed
	AckToBrokerEarly  bool // a commit is acknowledged when it is taken from the broker, not when it is committed
	NewKeyOnRetry     bool // a client that asks again does so with a new identity
	NoDedupe          bool // a known key makes another build
	NoBarrier         bool // a new leader begins before it has applied what came before
	ReadBeforeBarrier bool // a new leader answers before it has applied what came before
	NeverStepsDown    bool // a deposed leader goes on for tens of seconds

	// Of push order.
	OrderedByArrival    bool // the previous SHA of a push is ignored
	RemoteNotChecked    bool // a push after a gap is taken for the head
	RollbackIsDuplicate bool // a commit that has a build on the ref is not built again

	// Of Apply and snapshots.
	NoFence            bool // a result counts for the current attempt, whichever it is of
	CapacityLeaks      bool // what an ended attempt had reserved is not all given back
	UnderReserved      bool // less is reserved than the job takes
	PolicyDropped      bool // on_node_loss: fail is not kept
	ClockInApply       bool // Apply goes by the node's own clock
	CommandSkipped     bool // one node skips a command it does not know
	SnapshotAheadOfLog bool // a restored node believes to have one entry more than it has

	// Of what a file asks for.
	GroupsUnbounded     bool // a concurrency group's limit is not kept
	NoCancelInProgress  bool // cancel_in_progress is not kept
	ManualNotHeld       bool // a manual job is not held
	AllowFailureIgnored bool // a failure or error that is allowed fails the build
	SchedulesRepeat     bool // that a time of the clock was dealt with is not noticed
	NoTimeouts          bool // a job that hangs is waited for
	TimeoutsByWallClock bool
	DrainsByWallClock   bool // a clock that steps moves jobs early

	// Of the leader.
	LeasesNotRearmed     bool // a new leader waits for nobody: who never comes is never lost
	LeasesByWallClock    bool
	FrozenLeaderResponds bool // one that was deposed while it was frozen renews leases when it goes on
	LostAsNeverStarted   bool // an attempt of a lost node is queued as if it had not begun
	UnstartedNotRequeued bool // what a restarted node has not kept is not queued again
	KeptAttemptsUnknown  bool // what a node kept of an earlier start is not wanted any more
	FullNodesChosen      bool // nodes get jobs though they say that their disk is full
	AssignWithoutHello   bool // nodes get jobs before they have said hello
	AckReportEarly       bool // reports are acknowledged before they are committed
	AssignmentsSentOnce  bool // the set is sent with the stream's start, and not when it changes
	WorkOncePerLeader    bool // what to run is not said again on a new stream

	// Of the node.
	StartBeforeLedger        bool
	StartBeforeRecord        bool // that steps may have run is on the disk only once they do
	StartRecordTrusted       bool // also after the machine went down before it was on the disk
	StartedAgainAfterRestart bool // an attempt that is gone after a restart is simply started again
	NothingAdopted           bool // a restarted process reports its attempts as gone, they run on
	ReportBeforeDisk         bool // an outcome is told before it is on the disk
	ClosedWhenSent           bool // a report is forgotten when it is sent, not when it is acknowledged
	NotResentOnNewStream     bool // what was not acknowledged is not sent again
	NoTombstones             bool // what has been is not remembered
	StaleAssignmentsTrusted  bool // what is not in an older wish is stopped
	SupersededRunsOn         bool
	NoResync                 bool // with WorkOncePerLeader: a missing description is not asked for
	NoSelfFence              bool
	FenceByProcess           bool // what the lease no longer covers is ended by the node's process alone
	FenceByWallClock         bool
	LeaseFromResponse        bool // the node's lease counts from when the answer came
}

// rewrite emulates bugs of Apply: it changes what one voter is about to apply.
// Its commands are this voter's own.
func (b *Bugs) rewrite(v *voter, index uint64, commands []fsm.Command) []fsm.Command {
	out := commands
	for i := range commands {
		c := &commands[i]
		if b.ClockInApply {
			c.At = c.At.Add(v.m.wall().Sub(c.At) / time.Second) // a hint of the own clock
		}
		switch {
		case c.AddBuild != nil && b.NoDedupe:
			c.AddBuild.Key = fmt.Sprintf("%s at %d", c.AddBuild.Key, index)
		case c.AddBuild != nil && b.OrderedByArrival:
			c.AddBuild.Commit.Previous = ""
		case c.AddBuild != nil && b.RollbackIsDuplicate:
			if old, ok := v.state.BuildByKey(c.AddBuild.Key); ok {
				c.AddBuild.Commit = old.Commit
			}
		case c.FireSchedule != nil && b.SchedulesRepeat:
			*c = fireWithoutRecording(v, index, c)
		case c.CancelBuild != nil && b.CommandSkipped && v.m.id == "n2":
			c.CancelBuild.Build = 0
		case c.FinishAttempt != nil:
			out = b.rewriteFinish(v, c.FinishAttempt, out)
		}
	}
	return out
}

func (b *Bugs) rewriteFinish(v *voter, f *fsm.FinishAttempt, out []fsm.Command) []fsm.Command {
	j, ok := v.state.Job(f.Ref.Job)
	if !ok {
		return out
	}
	a, _ := j.Current()
	if build, _ := v.state.Build(j.ID.Build); b.RemoteNotChecked && f.Outcome.Ref != nil {
		f.Outcome.Ref.Head = build.Commit.SHA
	}
	if b.NoFence {
		f.Ref = j.Ref(a)
	}
	if b.CapacityLeaks && a.Status.Placed() {
		if n, ok := v.state.Node(a.Node); ok {
			less := *n
			less.Capacity.CPU -= j.Request().CPU / 4
			out = append(out, fsm.Command{At: v.state.Now(), UpsertNode: &fsm.UpsertNode{Node: less}})
		}
	}
	if p := f.Outcome.Plan; p != nil {
		for i := range p.Jobs {
			if b.UnderReserved {
				p.Jobs[i].Resources.CPU /= 8
			}
			if b.PolicyDropped {
				p.Jobs[i].OnNodeLoss = pipeline.NodeLossRerun
			}
			b.rewriteFormat(&p.Jobs[i])
		}
	}
	return out
}

// fireUnnoticed starts a schedule's build, and nothing else.
func fireWithoutRecording(v *voter, index uint64, c *fsm.Command) fsm.Command {
	for s := range v.state.Schedules() {
		if f := c.FireSchedule; s.Repo == f.Repo && s.Last.Before(f.Due) {
			commit := s.Commit
			commit.Event = fsm.EventSchedule
			return fsm.Command{At: c.At, AddBuild: &fsm.AddBuild{Key: fmt.Sprintf("%s at %d", f.Key(), index), Commit: commit}}
		}
	}
	return *c
}

func (b *Bugs) rewriteFormat(j *pipeline.Job) {
	if c := j.Concurrency; c != nil {
		next := *c
		if b.GroupsUnbounded {
			next.Limit = 1000
		}
		next.CancelInProgress = next.CancelInProgress && !b.NoCancelInProgress
		j.Concurrency = &next
	}
	j.When.Manual = j.When.Manual && !b.ManualNotHeld
	j.AllowFailure = j.AllowFailure && !b.AllowFailureIgnored
	j.AllowErrors = j.AllowErrors && !b.AllowFailureIgnored
}
