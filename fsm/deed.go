package fsm

import (
	"iter"
	"time"
)

// Deed is a line of the audit log: what somebody, or the cluster itself, did that is
// more than a step on a build's road.
type AuditEvent struct {
	Seq   uint64      `json:"seq"` // from 1, without a gap
	Index uint64      `json:"index"`
	Term  uint64      `json:"term"`
	At    time.Time   `json:"at"`
	Did   AuditAction `json:"did"`
	By    string      `json:"by"`
	On    string      `json:"on,omitempty"`   // the node's, build's or job's ID, the secret's or token's name, the registry's host, the branch
	Repo  string      `json:"repo,omitempty"` // whose that is; empty where it is everybody's
	// Build is what it is about, or what it made.
	Build BuildID `json:"build,omitempty"`
	// Of a visit to a job: its ID, the attempt's number and, once it is over, its length.
	Visit  string        `json:"visit,omitempty"`
	N      int           `json:"n,omitempty"`
	Stayed time.Duration `json:"stayed,omitempty"`
}

// Did names a deed.
type AuditAction string

// The deeds.
const (
	AuditNodeDrained      AuditAction = "node_drained"
	AuditNodeResumed      AuditAction = "node_resumed"
	AuditNodeRemoved      AuditAction = "node_removed"
	AuditSecretSet        AuditAction = "secret_set"
	AuditSecretRemoved    AuditAction = "secret_removed"
	AuditRegistrySet      AuditAction = "registry_set"
	AuditRegistryRemoved  AuditAction = "registry_removed"
	AuditEpochRaised      AuditAction = "epoch_raised"
	AuditScheduleFired    AuditAction = "schedule_fired"
	AuditSchedulesDropped AuditAction = "schedules_dropped"
	AuditJobApproved      AuditAction = "job_approved"
	AuditJobRejected      AuditAction = "job_rejected"
	AuditBuildCanceled    AuditAction = "build_canceled"
	AuditTokenCreated     AuditAction = "token_created"
	AuditTokenRevoked     AuditAction = "token_revoked"
	AuditForgeSet         AuditAction = "forge_set"
	AuditForgeRemoved     AuditAction = "forge_removed"
	AuditWebhookSet       AuditAction = "webhook_set"
	AuditWebhookRemoved   AuditAction = "webhook_removed"
	AuditShellOpened      AuditAction = "job_entered"
	AuditShellClosed      AuditAction = "job_left"
)

// Who did what no holder of a grant did.
const (
	ByAdmin   = "admin"   // who holds the cluster's own token, which is no grant
	ByCluster = "cluster" // its leader, on what it saw
	ByClock   = "clock"   // a schedule
	ByWebhook = "webhook" // a forge
	// ByCatchUp is a look at a remote after nobody could be told for a while.
	ByCatchUp = "catch-up"
)

// maxDeeds bounds the audit log. Beyond it the oldest go.
const maxAuditEvents = 10_000

// did adds a line to the audit log.
func (tx *txn) audit(d AuditEvent) {
	d.Seq, d.Index, d.Term, d.At = tx.nextAuditSeq, tx.index, tx.term, tx.now
	if d.By == "" {
		d.By = ByCluster
	}
	tx.nextAuditSeq++
	tx.auditEvents.Insert(seqKey(d.Seq), &d)
	if d.Seq > maxAuditEvents {
		tx.auditEvents.Delete(seqKey(d.Seq - maxAuditEvents))
	}
}

// Deeds yields the audit log from the newest to the oldest, starting below before; 0
// starts at the newest.
func (s *State) AuditEvents(before uint64) iter.Seq[*AuditEvent] {
	return func(yield func(*AuditEvent) bool) {
		it := s.auditEvents.Root().ReverseIterator()
		if before > 0 {
			it.SeekReverseLowerBound(seqKey(before - 1))
		}
		for {
			_, d, ok := it.Previous()
			if !ok || !yield(d) {
				return
			}
		}
	}
}
