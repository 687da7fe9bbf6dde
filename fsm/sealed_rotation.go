package fsm

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// ErrRotationChanged is returned when a command does not match the current key rotation or its phase.
var ErrRotationChanged = errors.New("the key rotation has changed")

// The audit actions of key rotation.
const (
	AuditKeyRotationStarted   AuditAction = "key_rotation_started"
	AuditKeyRotationFinished  AuditAction = "key_rotation_finished"
	AuditKeyRotationAbandoned AuditAction = "key_rotation_abandoned"
)

// RotationPhase is the phase of a key rotation.
type RotationPhase string

// The phases, in order. A rotation can also go from any unfinished phase to RotationAbandoned.
const (
	RotationDistributing RotationPhase = "distributing" // the nodes store the new keys, and accept both sets
	RotationActivating   RotationPhase = "activating"   // the nodes start to use the new keys
	RotationReencrypting RotationPhase = "reencrypting" // the leader encrypts the sealed values with the new key
	RotationRetiring     RotationPhase = "retiring"     // the nodes stop accepting the old keys
	RotationFinished     RotationPhase = "finished"
	RotationAbandoned    RotationPhase = "abandoned"
)

// Ended reports whether the phase is final.
func (p RotationPhase) Ended() bool { return p == RotationFinished || p == RotationAbandoned }

// Next returns the phase that follows p, or "" if there is none.
func (p RotationPhase) Next() RotationPhase {
	order := []RotationPhase{
		RotationDistributing, RotationActivating, RotationReencrypting, RotationRetiring, RotationFinished, "",
	}
	if i := slices.Index(order[:len(order)-1], p); i >= 0 {
		return order[i+1]
	}
	return ""
}

// KeyRotation records the progress of the latest key rotation. It never contains key material, because a node with
// the old keys may be able to read the Raft log.
type KeyRotation struct {
	ID          string         `json:"id"`
	Phase       RotationPhase  `json:"phase"`
	Fingerprint string         `json:"fingerprint,omitempty"` // of the new keys; empty until they are generated
	Nodes       []RotationNode `json:"nodes"`                 // the only nodes that may receive the new keys
	Missed      []RotationNode `json:"missed,omitempty"`      // nodes that must rejoin
	Reason      string         `json:"reason,omitempty"`      // why the rotation was abandoned, or is paused
	By          string         `json:"by"`
	StartedAt   time.Time      `json:"started_at"`
	EndedAt     time.Time      `json:"ended_at,omitzero"`
	Epoch       uint64         `json:"epoch"` // the cluster's epoch at the start
	Index       uint64         `json:"index"` // the Raft log entry that last changed this record
}

// RotationNode is a node as it was known when a key rotation started.
type RotationNode struct {
	ID   NodeID `json:"id"`
	Name string `json:"name"`
	Addr string `json:"addr,omitempty"` // host:port, node to node
}

// KeyRotation returns the current or last key rotation.
func (s *State) KeyRotation() (*KeyRotation, bool) { return s.rotation, s.rotation != nil }

// StartKeyRotation starts a key rotation. It does nothing if one is in progress, or if the last one has this ID.
type StartKeyRotation struct {
	ID      string         `json:"id"`
	Nodes   []RotationNode `json:"nodes"`
	Offline []RotationNode `json:"offline,omitempty"`
	By      string         `json:"by"`
}

// UpdateKeyRotation moves a key rotation to its next phase, abandons it, or sets the fingerprint during
// RotationDistributing. With the current phase and a Reason, it records why the rotation is paused. Of a finished
// rotation it changes only the list of nodes that must rejoin. It fails with ErrRotationChanged unless Index is the
// current KeyRotation.Index.
type UpdateKeyRotation struct {
	Index       uint64        `json:"index"`
	Phase       RotationPhase `json:"phase"`
	Fingerprint string        `json:"fingerprint,omitempty"`
	Missed      []NodeID      `json:"missed,omitempty"`   // nodes that did not store the new keys in time
	Left        []NodeID      `json:"left,omitempty"`     // nodes that have left the cluster
	Rejoined    []NodeID      `json:"rejoined,omitempty"` // nodes that missed the keys and have them now
	Reason      string        `json:"reason,omitempty"`
}

func (tx *txn) startKeyRotation(c *StartKeyRotation) error {
	if tx.version < stateversion.Repos {
		return fmt.Errorf("%w: upgrade all nodes before you rotate the keys", ErrVersionTooNew)
	}
	if c.ID == "" || len(c.Nodes) == 0 {
		return fmt.Errorf("%w: a key rotation requires an ID and a node", ErrInvalid)
	}
	if last := tx.rotation; last != nil && (!last.Phase.Ended() || last.ID == c.ID) {
		return nil
	}
	tx.rotation = &KeyRotation{
		ID: c.ID, Phase: RotationDistributing, Nodes: c.Nodes, Missed: c.Offline, By: c.By, StartedAt: tx.now,
		Epoch: tx.epoch, Index: tx.index,
	}
	tx.audit(AuditEvent{Did: AuditKeyRotationStarted, By: c.By})
	return nil
}

func (tx *txn) updateKeyRotation(c *UpdateKeyRotation) error {
	if tx.rotation == nil || tx.rotation.Index != c.Index {
		return ErrRotationChanged
	}
	next := *tx.rotation
	next.Reason = ""
	switch {
	case c.Phase == RotationFinished && next.Phase == c.Phase:
	case next.Phase.Ended():
		return ErrRotationChanged
	case c.Phase == RotationDistributing && next.Phase == c.Phase && c.Fingerprint != "":
		next.Fingerprint = c.Fingerprint
	case c.Phase == RotationAbandoned:
		next.Reason, next.EndedAt = c.Reason, tx.now
		tx.audit(AuditEvent{Did: AuditKeyRotationAbandoned})
	case c.Phase == next.Phase && c.Reason != "" && tx.version >= stateversion.Outcomes:
		next.Reason = c.Reason
	case c.Phase != next.Phase.Next() || next.Fingerprint == "":
		return fmt.Errorf("%w: a key rotation cannot go from %s to %q", ErrInvalid, next.Phase, c.Phase)
	case c.Phase == RotationFinished:
		next.EndedAt = tx.now
		tx.audit(AuditEvent{Did: AuditKeyRotationFinished, By: next.By, On: next.Fingerprint})
	}
	next.Phase, next.Index = c.Phase, tx.index
	next.Nodes, next.Missed = tx.rotation.regroup(c)
	tx.rotation = &next
	return nil
}

// regroup returns Nodes and Missed with the changes of c.
func (r *KeyRotation) regroup(c *UpdateKeyRotation) (nodes, missed []RotationNode) {
	for i, n := range slices.Concat(r.Nodes, r.Missed) {
		switch {
		case slices.Contains(c.Left, n.ID):
		case slices.Contains(c.Missed, n.ID), i >= len(r.Nodes) && !slices.Contains(c.Rejoined, n.ID):
			missed = append(missed, n)
		default:
			nodes = append(nodes, n)
		}
	}
	return nodes, missed
}

func (s *State) verifyKeyRotation() error {
	r := s.rotation
	switch {
	case r == nil:
		return nil
	case r.Fingerprint == "" && r.Phase != RotationDistributing && r.Phase != RotationAbandoned:
		return fmt.Errorf("the key rotation is %s without a fingerprint", r.Phase)
	case r.Index > s.index:
		return fmt.Errorf("the key rotation has index %d, the state has %d", r.Index, s.index)
	}
	return nil
}
