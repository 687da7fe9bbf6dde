package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// maxRemovedNodes limits the record of removed nodes. Above it, the oldest ID is forgotten. Those of workers go
// first, because a removed member still has the cluster's keys.
const maxRemovedNodes = 256

// ErrNodeRemoved is returned when a node registers after RemoveDeadNode has removed it.
var ErrNodeRemoved = errors.New("the node was removed from the cluster")

// RemoveDeadNode permanently removes a node at an operator's request. Its attempts are lost, and it can never register
// again. The node need not be in the state, because a witness never registers. The command fails with ErrNodeBusy if
// the node has a job with on_node_loss: fail, which may still be running until the node's lease expires.
type RemoveDeadNode struct {
	Node NodeID `json:"node"`
	Name string `json:"name,omitempty"` // for the audit log
	By   string `json:"by,omitempty"`
}

// RemovedNodes returns the nodes that RemoveDeadNode has removed, oldest first.
func (s *State) RemovedNodes() []NodeID { return s.removedNodes }

// NodeRemoved reports whether RemoveDeadNode has removed a node.
func (s *State) NodeRemoved(id NodeID) bool { return slices.Contains(s.removedNodes, id) }

func (tx *txn) removeDeadNode(c *RemoveDeadNode) error {
	switch {
	case tx.version < stateversion.Repos:
		return fmt.Errorf("%w: removing a node needs state version %d", ErrVersionTooNew, stateversion.Repos)
	case c.Node == "":
		return fmt.Errorf("%w: no node ID", ErrInvalid)
	case tx.NodeRemoved(c.Node):
		return nil
	}
	var attempts []AttemptRef
	it := tx.placed.Root().Iterator()
	it.SeekPrefix(placedPrefix(c.Node))
	for _, j, ok := it.Next(); ok; _, j, ok = it.Next() {
		if j.Exclusive() {
			return fmt.Errorf("%w: job %s has on_node_loss: fail", ErrNodeBusy, j.ID)
		}
		a, _ := j.Current()
		attempts = append(attempts, j.Ref(a))
	}
	for _, ref := range attempts {
		// The only error is ErrStale, if the loss of an earlier attempt has ended this one's build.
		_ = tx.loseAttempt(&LoseAttempt{Ref: ref, Message: "its node was removed from the cluster"})
	}
	tx.nodes.Delete([]byte(c.Node))
	kept := slices.Clone(tx.removedNodes)
	if len(kept) >= maxRemovedNodes {
		oldest := max(0, slices.IndexFunc(kept, NodeID.IsWorker))
		kept = slices.Delete(kept, oldest, oldest+1)
	}
	tx.removedNodes = append(kept, c.Node)
	target := string(c.Node)
	if c.Name != "" {
		target = fmt.Sprintf("%s (%s)", c.Name, c.Node)
	}
	tx.audit(AuditEvent{Did: AuditNodeRemoved, By: c.By, On: target})
	return nil
}

func (s *State) verifyRemovedNodes() error {
	for i, id := range s.removedNodes {
		if _, registered := s.Node(id); registered {
			return fmt.Errorf("removed node %s is still registered", id)
		}
		for j := range s.Placed(id) {
			return fmt.Errorf("job %s is placed on removed node %s", j.ID, id)
		}
		if slices.Contains(s.removedNodes[:i], id) {
			return fmt.Errorf("node %s was removed twice", id)
		}
	}
	return nil
}
