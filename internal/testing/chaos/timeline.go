package chaos

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// effect is the harm that a kind of fault may do to the attempts on a node.
type effect int

const (
	harmless     effect = iota // wrong clocks, slow disks, a broken git or engine and a killed broker affect no result
	unreachable                // the node's lease may expire
	paused                     // like unreachable, and the node does not read its steps' output
	exited                     // narwhal exits, and the process executor's attempts end with it
	powerLost                  // like exited, and unsynced writes are lost
	diskLost                   // like exited, and the node never returns
	diskFull                   // writes fail
	diskReadOnly               // files cannot be created, so attempts may be lost; open logs stay writable
)

// span is an interval on this host's clock. The times in a build cannot be used instead: they come from the leader's
// clock, which the faults change.
type span struct{ from, to time.Time }

func (s span) overlaps(other span) bool { return !s.from.After(other.to) && !other.from.After(s.to) }

// extended returns s with d added to its end.
func (s span) extended(d time.Duration) span { return span{s.from, s.to.Add(d)} }

// incident records one injected fault: its time span, its effect and the affected nodes.
type incident struct {
	span
	effect effect
	nodes  []fsm.NodeID
}

// cutsOff reports whether the fault may keep a node or a worker from reaching the cluster. A worker depends on the node at
// which its tunnels end, and that can be any.
func (i incident) cutsOff(node fsm.NodeID) bool {
	if node.IsWorker() {
		return i.effect != harmless && !slices.ContainsFunc(i.nodes, fsm.NodeID.IsWorker)
	}
	return i.effect == unreachable && slices.Contains(i.nodes, node)
}

// timeline lists the faults of a run. The checker accepts damage only if the timeline explains it.
type timeline []incident

// recoveryTime is the time allowed for a node to restart or reconnect after a fault has been undone. It includes
// TCP's retransmission backoff after the longest network fault.
const recoveryTime = 15 * time.Second

// during returns the harmful faults that were active during s, or ended less than recoveryTime before s.
func (t timeline) during(s span) timeline {
	return slices.DeleteFunc(slices.Clone(t), func(i incident) bool {
		return i.effect == harmless || !i.extended(recoveryTime).overlaps(s)
	})
}

// hadFault reports whether a node had a fault with one of the effects during s.
func (t timeline) hadFault(node fsm.NodeID, s span, effects ...effect) bool {
	return slices.ContainsFunc(t, func(i incident) bool {
		return slices.Contains(effects, i.effect) && slices.Contains(i.nodes, node) && i.overlaps(s)
	})
}

// lostDisk reports whether a node has lost its disk. Its host then joins as another node.
func (t timeline) lostDisk(node fsm.NodeID) bool {
	return slices.ContainsFunc(t, func(i incident) bool { return i.effect == diskLost && slices.Contains(i.nodes, node) })
}

// affected returns the nodes that had a fault.
func (t timeline) affected() []fsm.NodeID {
	var nodes []fsm.NodeID
	for _, i := range t {
		nodes = append(nodes, i.nodes...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// givenUpLimit returns the number of builds that may end because of node loss.
//
// The load keeps about four builds running, and one in seven has on_node_loss: fail. A fault that affects every
// running job therefore ends at most about one build, and most faults affect only one node in five. The limit is one build
// for each harmful fault. A fault that stops all nodes counts once for each, because it also ends the jobs that piled up during
// the previous fault, and can be a job's second node loss.
func (t timeline) givenUpLimit() (limit int) {
	for _, i := range t {
		switch i.effect {
		case harmless:
		case powerLost, exited:
			limit += len(i.nodes)
		default:
			limit++
		}
	}
	return limit
}
