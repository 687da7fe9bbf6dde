package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/display"
)

// Why returns, for each job, the reasons why it is not starting. A reason concerns either the job itself or one
// node. Workers of one token or pool that have the same reason share it. Why uses the same rules as Plan, and simulates
// one round of Plan for all jobs.
func Why(s *fsm.State, fleet Fleet, now time.Time, jobs ...*fsm.Job) [][]fsm.Reason {
	sel := newSelector(s)
	replayed := sync.OnceValue(func() replay { return replayRound(sel, fleet, now) })
	out := make([][]fsm.Reason, len(jobs))
	for i, j := range jobs {
		out[i] = jobReasons(sel, fleet, now, j, replayed)
	}
	return out
}

// jobReasons returns the reasons for one job.
func jobReasons(sel *selector, fleet Fleet, now time.Time, j *fsm.Job, replayed func() replay) []fsm.Reason {
	s := sel.state
	if r, done := statusReason(s, now, j); done {
		r.Message += silentNodeNote(s, fleet, j)
		return []fsm.Reason{r}
	}
	if (j.Kind == fsm.KindPlan || isOrderedByGroup(s, j)) && replayed().behind[j.ID] != 0 {
		return []fsm.Reason{behindReason(replayed().behind[j.ID])}
	}
	if message := orderWait(s, j); message != "" {
		return []fsm.Reason{{Code: fsm.ReasonGroup, Message: message + silentRivalsNote(s, fleet, j)}}
	}
	if r, waiting := groupReason(sel, now, j); waiting {
		r.Message += silentHoldersNote(s, fleet, j)
		return []fsm.Reason{r}
	}
	if b, ok := s.Build(j.ID.Build); ok && s.Refusal(b, j) != "" { // the rules have changed since the job was queued
		return []fsm.Reason{{Code: fsm.ReasonDenied, Never: true, Message: s.Refusal(b, j)}}
	}
	if j.IsTrigger() {
		return []fsm.Reason{triggerReason(s, j)}
	}
	class := sel.classOf(j)
	pools, out := poolReasons(class, now, j), make([]fsm.Reason, len(sel.nodes))
	if len(pools)+len(out) == 0 {
		return []fsm.Reason{{Code: fsm.ReasonNoNodes, Message: "the cluster has no nodes that run jobs: start one with `narwhal node`"}}
	}
	for i, n := range sel.nodes {
		r := nodeReason(class, fleet[n.ID], n, j)
		if r.Code == fsm.ReasonFits {
			if message := replayed().avoidanceMessage(j, n); message != "" {
				r.Code, r.Message = fsm.ReasonBackoff, message
			} else if holder := replayed().reserved[n.ID]; holder != nil && holder.ID != j.ID {
				r.Code, r.Message = fsm.ReasonReserved, fmt.Sprintf("reserved for job %s, which has waited longer", holder.ID)
			}
		}
		r.Node, r.Name = n.ID, n.Name
		out[i] = r
	}
	return slices.Concat(pools, mergeWorkers(sel, out), unschedulableSummary(sel, j, slices.Concat(pools, out)))
}

// statusReason returns the reason for a job that is not waiting for a node, such as a job that has ended or is
// blocked. It returns false for other jobs.
func statusReason(s *fsm.State, now time.Time, j *fsm.Job) (fsm.Reason, bool) {
	switch {
	case j.Status.Terminal() && j.Cause == fsm.CauseDenied:
		return fsm.Reason{Code: fsm.ReasonEnded, Message: fmt.Sprintf("already ended: %s: %s", j.Status, j.Message)}, true
	case j.Status.Terminal():
		return fsm.Reason{Code: fsm.ReasonEnded, Message: fmt.Sprintf("already ended: %s", j.Status)}, true
	case j.AwaitsDownstream():
		return triggerReason(s, j), true
	case j.Status.Placed():
		a, _ := j.Current()
		r := fsm.Reason{Node: a.Node, Code: fsm.ReasonPlaced, Message: placedMessage(j.ID, a)}
		if n, ok := s.Node(a.Node); ok {
			r.Name = n.Name
		}
		return r, true
	case j.Status == fsm.Blocked:
		return fsm.Reason{Code: fsm.ReasonBlocked, Message: "waiting for " + strings.Join(pendingNeeds(s, j), ", ")}, true
	case j.Status == fsm.Held && j.Kind == fsm.KindPlan:
		return fsm.Reason{Code: fsm.ReasonHeld, Message: fmt.Sprintf("the commit is from a fork, and the setting %s "+
			"requires a developer's approval: narwhal approve %d", fsm.BuildForksSetting, j.ID.Build)}, true
	case j.Status == fsm.Held:
		return fsm.Reason{Code: fsm.ReasonHeld, Message: heldMessage(s, j)}, true
	case waitsForServer(j, now):
		return fsm.Reason{Code: fsm.ReasonBackoff, Message: outageMessage(j, now)}, true
	case inBackoff(j, now):
		return fsm.Reason{Code: fsm.ReasonBackoff, Message: fmt.Sprintf("retrying in %s",
			j.NotBefore.Sub(now).Round(time.Second))}, true
	}
	return fsm.Reason{}, false
}

// heldMessage names the approvers of a held job, or the rule that forbids it to run.
func heldMessage(s *fsm.State, j *fsm.Job) string {
	b, _ := s.Build(j.ID.Build)
	if reason := s.Refusal(b, j); reason != "" {
		return "cannot be approved: " + reason
	}
	by := ""
	if env, ok := s.Environment(j.Repo, j.Environment()); ok && len(env.Approvers) > 0 {
		by = fmt.Sprintf(" for environment %s by %s", env.Name, strings.Join(env.Approvers, " or "))
	}
	if causes := holdCauses(j); len(causes) > 0 {
		by += ", because " + strings.Join(causes, "; and because ")
	}
	return fmt.Sprintf("awaiting approval%s: narwhal approve %s", by, j.ID)
}

// holdCauses returns what the approver of j must check. One approval overrides all of it.
func holdCauses(j *fsm.Job) (causes []string) {
	if j.Interrupted {
		causes = append(causes, "the cluster was restored or recovered and the job may have run already")
	}
	if j.Message != "" {
		causes = append(causes, j.Message)
	}
	if j.Spec != nil && j.Spec.Doubted {
		causes = append(causes, "a job may have caused this event with "+credential.ForgeTokenName+", so it could repeat a deployment")
	}
	if j.Spec != nil && j.Spec.Inherited {
		causes = append(causes, "the branch has not changed the job's files, and the job may publish older ones")
	}
	return causes
}

// placedMessage describes an attempt's status, and how to approve each step that awaits approval.
func placedMessage(job fsm.JobID, a fsm.Attempt) string {
	text := fmt.Sprintf("attempt %d is %s", a.N, a.Status)
	for _, step := range a.PendingApprovals() {
		text += fmt.Sprintf("; step %s is awaiting approval: %s", step, fsm.ApproveCommand(job.String(), step))
	}
	return text
}

func pendingNeeds(s *fsm.State, j *fsm.Job) []string {
	var out []string
	for need := range s.Dependencies(j) {
		if !need.Status.Terminal() {
			out = append(out, fmt.Sprintf("%s (%s)", need.Name, need.Status))
		}
	}
	return out
}

func nodeReason(class *jobClass, p Presence, n *fsm.Node, j *fsm.Job) fsm.Reason {
	s := class.sel.state
	if refusal := lastingRefusal(s, n, j); refusal != "" {
		return fsm.Reason{Code: fsm.ReasonReservedFor, Never: true, Message: refusal}
	}
	if j.Kind == fsm.KindRun {
		if r, ok := permanentReason(class, n, j); ok {
			return r
		}
	}
	turn, awaitsTurn := turnReason(s, n, j)
	switch free, want := n.Free(), j.Request(); {
	case n.Spent(): // another worker may replace it, so waiting can help
		return fsm.Reason{Code: fsm.ReasonBusy, Message: "is ephemeral, and has been given its one job"}
	case n.Drained:
		return fsm.Reason{Code: fsm.ReasonDrained, Message: "drained by " + n.DrainedBy}
	case !p.Connected || p.Incarnation != n.Incarnation:
		return fsm.Reason{Code: fsm.ReasonSilent, Message: "no heartbeat"}
	case p.outdated(s, n):
		return fsm.Reason{Code: fsm.ReasonOutdated, Message: fmt.Sprintf(
			"runs narwhal %s, which does not support the cluster's state version %d: upgrade this %s",
			n.Version, s.Version(), kindOf(n))}
	case lacksVersion(p.StateVersion, class.version):
		return fsm.Reason{Code: fsm.ReasonOutdated, Message: fmt.Sprintf(
			"runs narwhal %s, which is too old for this job: upgrade this %s", n.Version, kindOf(n))}
	case p.awaitsReservation(n):
		return fsm.Reason{Code: fsm.ReasonOutdated, Message: "has --reserve-for, so it runs no jobs until all nodes are upgraded"}
	case p.pauseReason(n) != "":
		return fsm.Reason{Code: fsm.ReasonPaused, Message: "paused: " + p.pauseReason(n)}
	case p.Full:
		return fsm.Reason{Code: fsm.ReasonDisk, Message: "its disk is full"}
	case j.Kind == fsm.KindPlan && plansOn(s, n.ID) >= plansPerNode:
		return fsm.Reason{Code: fsm.ReasonBusy, Message: fmt.Sprintf("already running %d plan jobs", plansPerNode)}
	case awaitsTurn:
		return turn
	case want.CPU > free.CPU:
		return fsm.Reason{Code: fsm.ReasonCPU, Message: notEnoughFree("CPU", want.CPU, free.CPU, formatCPU)}
	case want.Memory > free.Memory:
		return fsm.Reason{Code: fsm.ReasonMemory, Message: notEnoughFree("memory", want.Memory, free.Memory, display.Bytes)}
	case want.Disk > free.Disk:
		return fsm.Reason{Code: fsm.ReasonDisk, Message: notEnoughFree("disk", want.Disk, free.Disk, display.Bytes)}
	}
	return fsm.Reason{Code: fsm.ReasonFits, Message: "fits; waiting to be scheduled"}
}

// permanentReason returns a reason that waiting cannot fix: the node lacks a label or a capability, or its total
// capacity is too small.
func permanentReason(class *jobClass, n *fsm.Node, j *fsm.Job) (fsm.Reason, bool) {
	never := func(code fsm.ReasonCode, message string) (fsm.Reason, bool) {
		return fsm.Reason{Code: code, Never: true, Message: message}, true
	}
	if !n.Matches(j.Spec.Labels) {
		return never(fsm.ReasonLabels, missingLabel(n, j))
	}
	if refusal := class.isolationRefusal(n); refusal != "" {
		return never(fsm.ReasonLabels, refusal)
	}
	if !n.Allows(j) {
		return never(fsm.ReasonCapability, missingCapability(class.sel.state, n, j))
	}
	switch want, capacity := j.Request(), n.Capacity; {
	case want.CPU > capacity.CPU:
		return never(fsm.ReasonCPU, exceedsCapacity(n, "CPU", want.CPU, capacity.CPU, formatCPU))
	case want.Memory > capacity.Memory:
		return never(fsm.ReasonMemory, exceedsCapacity(n, "memory", want.Memory, capacity.Memory, display.Bytes))
	case want.Disk > capacity.Disk:
		return never(fsm.ReasonDisk, exceedsCapacity(n, "disk", want.Disk, capacity.Disk, display.Bytes))
	case class.withholdsEngine(n):
		return engineReason(class.sel.state, n, j), true
	}
	return fsm.Reason{}, false
}

// missingLabel describes the first label of a job that the node lacks.
func missingLabel(n *fsm.Node, j *fsm.Job) string {
	names := sortedKeys(j.Spec.Labels)
	name := names[slices.IndexFunc(names, func(name string) bool { return n.Labels[name] != j.Spec.Labels[name] })]
	has := "the " + kindOf(n) + " does not have this label"
	if value, ok := n.Labels[name]; ok {
		has = "the " + kindOf(n) + " has " + value
	} else if n.Worker != nil {
		has = "its token does not have this label"
	}
	return fmt.Sprintf("requires label %s=%s; %s", name, j.Spec.Labels[name], has)
}

// unschedulableSummary returns a summary reason if no node can ever run the job.
func unschedulableSummary(sel *selector, j *fsm.Job, reasons []fsm.Reason) []fsm.Reason {
	if slices.ContainsFunc(reasons, func(r fsm.Reason) bool { return !r.Never }) {
		return nil
	}
	message := "no node in this cluster can run the job, even when idle: change its labels or resources, or add a node"
	if slices.ContainsFunc(reasons, func(r fsm.Reason) bool { return r.Code == fsm.ReasonCapability }) {
		message = "no suitable node allows the job's capabilities: restart one with --allow, or add one"
	}
	return []fsm.Reason{{Code: fsm.ReasonNoNodes, Never: true, Message: cmp.Or(workerSummary(sel, j, reasons), message)}}
}

// replay is a finished round whose assignments are not proposed.
type replay struct {
	*round
	reserved map[fsm.NodeID]*fsm.Job // the nodes that it has reserved, and for which job
}

func replayRound(sel *selector, fleet Fleet, now time.Time) replay {
	r := replay{newRound(sel, fleet, now), make(map[fsm.NodeID]*fsm.Job)}
	r.placeJobs(func(*fsm.Job, *candidate) {})
	for _, c := range r.nodes {
		if c.reservedFor != nil {
			r.reserved[c.node.ID] = c.reservedFor
		}
	}
	return r
}

func notEnoughFree(resource string, want, free int64, format func(int64) string) string {
	return fmt.Sprintf("requires %s %s; only %s is free", format(want), resource, format(free))
}

func exceedsCapacity(n *fsm.Node, resource string, want, capacity int64, format func(int64) string) string {
	return fmt.Sprintf("requires %s %s; the %s has only %s in total", format(want), resource, kindOf(n), format(capacity))
}

func formatCPU(milli int64) string { return fmt.Sprintf("%g", float64(milli)/1000) }
