package sim

import (
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Bugs selects deliberate design faults. Each must be found within a limited number of seeds, which shows that the
// checks are effective. A bug inside fsm or sched is emulated by changing that package's input or output.
type Bugs struct {
	// Intake and Raft.
	AckBuildEarly     bool // a delivery is acknowledged when it is submitted, before it is committed
	AckToBrokerEarly  bool // a broker message is acknowledged on receipt, before it is committed
	NewKeyOnRetry     bool // a client retries with a new idempotency key
	NoDedupe          bool // a duplicate key creates another build
	NoBarrier         bool // a new leader dispatches before it has applied earlier entries
	ReadBeforeBarrier bool // a new leader serves reads before it has applied earlier entries
	NeverStepsDown    bool // a deposed leader continues for tens of seconds

	// Push order.
	OrderedByArrival    bool // the previous SHA of a push is ignored
	RemoteNotChecked    bool // a push after a gap is assumed to be the head
	RollbackIsDuplicate bool // a commit that has a build on the ref is not built again

	// Apply and snapshots.
	NoFence            bool // any attempt's result is applied to the current attempt
	CapacityLeaks      bool // an ended attempt's reservation is only partly released
	UnderReserved      bool // less is reserved than the job uses
	PolicyDropped      bool // on_node_loss: fail is ignored
	ClockInApply       bool // Apply uses the node's own clock
	CommandSkipped     bool // one node skips an unknown command
	SnapshotAheadOfLog bool // a restored node skips the first entry after its snapshot

	// Pipeline features.
	GroupsUnbounded     bool // a concurrency group's limit is ignored
	NoCancelInProgress  bool // cancel_in_progress is ignored
	ManualNotHeld       bool // a manual job runs without approval
	AllowFailureIgnored bool // an allowed failure or error fails the build
	SchedulesRepeat     bool // a schedule's handled due time is not recorded
	NoTimeouts          bool // a hanging job never times out
	TimeoutsByWallClock bool
	DrainsByWallClock   bool // a clock step moves jobs early

	// The leader.
	LeasesNotRearmed     bool // a new leader starts no leases, so an absent node is never lost
	LeasesByWallClock    bool
	FrozenLeaderResponds bool // a leader that was deposed while frozen renews leases when it resumes
	LostAsNeverStarted   bool // a lost node's attempt is requeued as if it had never started
	UnstartedNotRequeued bool // attempts missing from a restarted node's hello are not requeued
	KeptAttemptsUnknown  bool // attempts that a node kept across a restart are no longer assigned
	FullNodesChosen      bool // nodes get jobs although they report a full disk
	AssignWithoutHello   bool // nodes get jobs before they have sent a hello
	AckReportEarly       bool // reports are acknowledged before they are committed
	AssignmentsSentOnce  bool // assignments are sent only when a stream starts
	WorkOncePerLeader    bool // Work is not resent on a new stream

	// The node.
	StartBeforeLedger        bool
	StartBeforeRecord        bool // steps start before that is recorded on disk
	StartRecordTrusted       bool // a missing start record is trusted after a power loss
	StartedAgainAfterRestart bool // an attempt that is gone after a restart is started again
	NothingAdopted           bool // a restarted process reports its attempts as lost while they keep running
	ReportBeforeDisk         bool // an outcome is reported before it is persisted
	ClosedWhenSent           bool // a report is discarded when it is sent, before it is acknowledged
	NotResentOnNewStream     bool // unacknowledged reports are not resent
	NoTombstones             bool // ended attempts leave no tombstone
	StaleAssignmentsTrusted  bool // attempts that are missing from an outdated set are stopped
	SupersededRunsOn         bool
	NoResync                 bool // with WorkOncePerLeader: missing Work is not requested
	NoSelfFence              bool
	FenceByProcess           bool // only the node's process stops jobs when the lease expires
	FenceByWallClock         bool
	LeaseFromResponse        bool // the node's lease counts from the arrival of the response
}

// rewrite emulates bugs in Apply by changing the commands that one voter is about to apply. The commands are that
// voter's own copy.
func (b *Bugs) rewrite(v *voter, index uint64, commands []fsm.Command) []fsm.Command {
	out := commands
	for i := range commands {
		c := &commands[i]
		if b.ClockInApply {
			c.At = c.At.Add(v.m.wall().Sub(c.At) / time.Second) // mix in the node's own clock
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
			shrunk := *n
			shrunk.Capacity.CPU -= j.Request().CPU / 4
			out = append(out, fsm.Command{At: v.state.Now(), UpsertNode: &fsm.UpsertNode{Node: shrunk}})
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

// fireWithoutRecording returns a command that starts a schedule's build without recording the due time.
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
