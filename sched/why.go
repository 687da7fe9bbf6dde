package sched

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Why returns, for each job, the reasons why it is not starting. A reason concerns either the job itself or one
// node. Why uses the same rules as Plan, and simulates one round of Plan for all jobs.
func Why(s *fsm.State, fleet Fleet, now time.Time, jobs ...*fsm.Job) [][]fsm.Reason {
	reserved := sync.OnceValue(func() map[fsm.NodeID]*fsm.Job { return reservedNodes(s, fleet, now) })
	out := make([][]fsm.Reason, len(jobs))
	for i, j := range jobs {
		out[i] = jobReasons(s, fleet, now, j, reserved)
	}
	return out
}

// jobReasons returns the reasons for one job. reserved returns the nodes that are reserved, and for which job.
func jobReasons(s *fsm.State, fleet Fleet, now time.Time, j *fsm.Job, reserved func() map[fsm.NodeID]*fsm.Job) []fsm.Reason {
	if r, done := statusReason(s, now, j); done {
		return []fsm.Reason{r}
	}
	if r, waiting := groupReason(s, now, j); waiting {
		return []fsm.Reason{r}
	}
	if b, ok := s.Build(j.ID.Build); ok && s.Refusal(b, j) != "" { // the rules have changed since the job was queued
		return []fsm.Reason{{Code: fsm.ReasonDenied, Never: true, Message: s.Refusal(b, j)}}
	}
	if j.IsTrigger() {
		return []fsm.Reason{triggerReason(s, j)}
	}
	out := poolReasons(s, now, j)
	for n := range s.Nodes() {
		r := nodeReason(s, fleet[n.ID], n, j)
		if holder := reserved()[n.ID]; holder != nil && holder.ID != j.ID && r.Code == fsm.ReasonFits {
			r.Code, r.Message = fsm.ReasonReserved, fmt.Sprintf("reserved for job %s, which has waited longer", holder.ID)
		}
		r.Node, r.Name = n.ID, n.Name
		out = append(out, r)
	}
	if len(out) == 0 {
		return []fsm.Reason{{Code: fsm.ReasonNoNodes, Message: "the cluster has no nodes that run jobs: start one with `narwhal node`"}}
	}
	return append(out, unschedulableSummary(out)...)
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
	if j.Interrupted {
		by += ", because the cluster was restored or recovered and the job may have run already"
	}
	return fmt.Sprintf("awaiting approval%s: narwhal approve %s", by, j.ID)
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

func nodeReason(s *fsm.State, p Presence, n *fsm.Node, j *fsm.Job) fsm.Reason {
	if _, refusal := s.Reservation(n, j); refusal != "" {
		return fsm.Reason{Code: fsm.ReasonReservedFor, Never: true, Message: refusal}
	}
	if j.Kind == fsm.KindRun {
		if r, ok := permanentReason(s, n, j); ok {
			return r
		}
	}
	switch free, want := n.Free(), j.Request(); {
	case n.Drained:
		return fsm.Reason{Code: fsm.ReasonDrained, Message: "drained by " + n.DrainedBy}
	case !p.Connected || p.Incarnation != n.Incarnation:
		return fsm.Reason{Code: fsm.ReasonSilent, Message: "no heartbeat"}
	case p.outdated(s):
		return fsm.Reason{Code: fsm.ReasonOutdated, Message: fmt.Sprintf(
			"runs narwhal %s, which does not support the cluster's state version %d: upgrade this node", n.Version, s.Version())}
	case p.awaitsReservation(n):
		return fsm.Reason{Code: fsm.ReasonOutdated, Message: "has --reserve-for, so it runs no jobs until all nodes are upgraded"}
	case p.Full:
		return fsm.Reason{Code: fsm.ReasonDisk, Message: "its disk is full"}
	case j.Kind == fsm.KindPlan && plansOn(s, n.ID) >= plansPerNode:
		return fsm.Reason{Code: fsm.ReasonBusy, Message: fmt.Sprintf("already running %d plan jobs", plansPerNode)}
	case want.CPU > free.CPU:
		return fsm.Reason{Code: fsm.ReasonCPU, Message: notEnoughFree("CPU", want.CPU, free.CPU, formatCPU)}
	case want.Memory > free.Memory:
		return fsm.Reason{Code: fsm.ReasonMemory, Message: notEnoughFree("memory", want.Memory, free.Memory, formatBytes)}
	case want.Disk > free.Disk:
		return fsm.Reason{Code: fsm.ReasonDisk, Message: notEnoughFree("disk", want.Disk, free.Disk, formatBytes)}
	}
	return fsm.Reason{Code: fsm.ReasonFits, Message: "fits; waiting to be scheduled"}
}

// permanentReason returns a reason that waiting cannot fix: the node lacks a label or a capability, or its total
// capacity is too small.
func permanentReason(s *fsm.State, n *fsm.Node, j *fsm.Job) (fsm.Reason, bool) {
	for _, k := range sortedKeys(j.Spec.Labels) {
		if want := j.Spec.Labels[k]; n.Labels[k] != want {
			has := "the node does not have this label"
			if v, ok := n.Labels[k]; ok {
				has = "the node has " + v
			}
			return fsm.Reason{Code: fsm.ReasonLabels, Never: true, Message: fmt.Sprintf("requires label %s=%s; %s", k, want, has)}, true
		}
	}
	if refusal := s.IsolationRefusal(n, j); refusal != "" {
		return fsm.Reason{Code: fsm.ReasonLabels, Never: true, Message: refusal}, true
	}
	if n.Executor == "process" && !newSelector(s).selects(j.Spec.Labels, n) {
		return fsm.Reason{Code: fsm.ReasonLabels, Never: true, Message: fmt.Sprintf(
			"runs jobs without a container, so it accepts only jobs that select it with a label that no Docker node has, "+
				"such as node=%s", n.Name)}, true
	}
	if r, missing := capabilityReason(n, j); missing {
		return r, true
	}
	switch want, capacity := j.Request(), n.Capacity; {
	case want.CPU > capacity.CPU:
		return fsm.Reason{Code: fsm.ReasonCPU, Never: true, Message: exceedsCapacity("CPU", want.CPU, capacity.CPU, formatCPU)}, true
	case want.Memory > capacity.Memory:
		return fsm.Reason{Code: fsm.ReasonMemory, Never: true, Message: exceedsCapacity("memory", want.Memory, capacity.Memory, formatBytes)}, true
	case want.Disk > capacity.Disk:
		return fsm.Reason{Code: fsm.ReasonDisk, Never: true, Message: exceedsCapacity("disk", want.Disk, capacity.Disk, formatBytes)}, true
	}
	return fsm.Reason{}, false
}

// unschedulableSummary returns a summary reason if no node can ever run the job.
func unschedulableSummary(nodes []fsm.Reason) []fsm.Reason {
	for _, r := range nodes {
		if !r.Never {
			return nil
		}
	}
	message := "no node in this cluster can run the job, even when idle: change its labels or resources, or add a node"
	if slices.ContainsFunc(nodes, func(r fsm.Reason) bool { return r.Code == fsm.ReasonCapability }) {
		message = "no suitable node allows the job's capabilities: restart one with --allow, or add one"
	}
	return []fsm.Reason{{Code: fsm.ReasonNoNodes, Never: true, Message: message}}
}

// reservedNodes replays Plan's round and returns the nodes that it reserves, and for which job.
func reservedNodes(s *fsm.State, fleet Fleet, now time.Time) map[fsm.NodeID]*fsm.Job {
	nodes := candidates(s, fleet)
	jobs, _ := placementOrder(s, now)
	placeJobs(nodes, jobs, now, func(*fsm.Job, *candidate) {})
	out := make(map[fsm.NodeID]*fsm.Job)
	for _, c := range nodes {
		if c.reservedFor != nil {
			out[c.node.ID] = c.reservedFor
		}
	}
	return out
}

func notEnoughFree(resource string, want, free int64, format func(int64) string) string {
	return fmt.Sprintf("requires %s %s; only %s is free", format(want), resource, format(free))
}

func exceedsCapacity(resource string, want, capacity int64, format func(int64) string) string {
	return fmt.Sprintf("requires %s %s; the node has only %s in total", format(want), resource, format(capacity))
}

func formatCPU(milli int64) string { return fmt.Sprintf("%g", float64(milli)/1000) }

func formatBytes(bytes int64) string {
	switch {
	case bytes >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	default:
		return fmt.Sprintf("%.0f MiB", float64(bytes)/(1<<20))
	}
}
