package fsm

import (
	"bytes"
	"fmt"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func (tx *txn) upsertNode(c *UpsertNode) error {
	id := []byte(c.Node.ID)
	if len(id) == 0 || bytes.IndexByte(id, 0) >= 0 {
		return fmt.Errorf("%w: node id %q", ErrInvalid, c.Node.ID)
	}
	if tx.NodeRemoved(c.Node.ID) {
		return ErrNodeRemoved
	}
	next := c.Node
	old, known := tx.nodes.Get(id)
	if next.Worker != nil || next.ID.IsWorker() {
		var err error
		if next, err = tx.registerWorker(next, old); err != nil {
			return err
		}
	}
	next.JoinedAt = tx.now
	if tx.version < stateversion.Trust {
		next.ReservedFor = nil
	}
	if tx.version < stateversion.Outputs {
		next.Allow = nil
	}
	next.Drained, next.DrainedBy, next.DrainUntil, next.Reserved, next.Placed = false, "", time.Time{}, pipeline.Resources{}, 0
	if known {
		if c.Node.Incarnation < old.Incarnation {
			return ErrNodeChanged // a late message from an earlier incarnation
		}
		next.JoinedAt, next.Reserved, next.Placed = old.JoinedAt, old.Reserved, old.Placed
		next.Drained, next.DrainedBy, next.DrainUntil = old.Drained, old.DrainedBy, old.DrainUntil
	} else if token, ok := tx.machineToken(&next); ok && token.HadJob {
		// Otherwise it could undo its pool's drain by leaving and joining again.
		next.Drained, next.DrainedBy = true, ByCluster
	}

	next.Paused = nil
	next.FailedStarts = nil
	if known && old.Incarnation == next.Incarnation {
		next.Paused = old.Paused
		next.FailedStarts = old.FailedStarts
	}

	tx.putRegistration(&next, old)
	tx.resizeQueued()
	return nil
}

func (tx *txn) drainNode(c *DrainNode) error {
	old, ok := tx.nodes.Get([]byte(c.Node))
	if !ok {
		return ErrUnknownNode
	}
	// A machine's token may allow more than its pool does now.
	if token, ok := tx.machineToken(old); ok && old.Drained && !c.Drain {
		return fmt.Errorf("%w: %s is a machine of pool %s, and cannot be resumed; the pool replaces it if jobs need one",
			ErrInvalid, old.Name, token.Pool)
	}
	next := *old
	next.Drained, next.DrainedBy, next.DrainUntil = c.Drain, "", time.Time{}
	if c.Drain {
		next.DrainedBy, next.DrainUntil = c.By, c.Until
	}
	if next.Drained != old.Drained && (old.Worker == nil || c.By != ByCluster) { // workers come and go all the time
		target := string(c.Node)
		if old.Worker != nil { // the event outlasts the record with its name
			target = fmt.Sprintf("%s (%s)", old.Name, c.Node)
		}
		tx.audit(AuditEvent{Did: drainOrResume(c.Drain), By: c.By, On: target})
	}
	tx.nodes.Insert([]byte(c.Node), &next)
	tx.resizeQueued()
	return nil
}

func (tx *txn) removeNode(c *RemoveNode) error {
	n, ok := tx.nodes.Get([]byte(c.Node))
	if !ok {
		return nil
	}
	if n.Placed > 0 {
		return ErrNodeBusy
	}
	tx.nodes.Delete([]byte(c.Node))
	tx.resizeQueued()
	if n.Worker == nil {
		tx.audit(AuditEvent{Did: AuditNodeRemoved, On: string(c.Node)})
	}
	return nil
}

func drainOrResume(drain bool) AuditAction {
	if drain {
		return AuditNodeDrained
	}
	return AuditNodeResumed
}

func (tx *txn) setSinks(c *SetSinks) error {
	tx.sinks = *c
	return nil
}

func (tx *txn) ackEvents(c *AckEvents) error {
	it := tx.outbox.Root().Iterator()
	var done [][]byte
	for k, t, ok := it.Next(); ok && t.Seq <= c.Seq; k, t, ok = it.Next() {
		done = append(done, k)
	}
	for _, k := range done {
		tx.outbox.Delete(k)
		tx.outboxLen--
	}
	return nil
}

// reserve updates a node's reserved resources. sign is 1 to reserve r and -1 to release it.
func (tx *txn) reserve(id NodeID, r pipeline.Resources, sign int64) {
	old, ok := tx.nodes.Get([]byte(id))
	if !ok {
		return // the node was removed, so it had no reservations
	}
	next := *old
	next.Reserved.CPU += sign * r.CPU
	next.Reserved.Memory += sign * r.Memory
	next.Reserved.Disk += sign * r.Disk
	next.Placed += int(sign)
	if next.Worker != nil {
		next.Worker = next.Worker.withPlaced(next.Placed, tx.now)
	}
	tx.nodes.Insert([]byte(id), &next)
}
