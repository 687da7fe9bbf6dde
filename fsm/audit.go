package fsm

import (
	"fmt"
	"iter"
	"time"
)

// AuditEvent is one entry in the audit log. It records an action (Did) of a user or of the cluster (By). The normal
// progress of a build is recorded in its timeline instead.
type AuditEvent struct {
	Seq   uint64      `json:"seq"` // starts at 1 and has no gaps
	Index uint64      `json:"index"`
	Term  uint64      `json:"term"`
	At    time.Time   `json:"at"`
	Did   AuditAction `json:"did"`
	By    string      `json:"by"`
	On    string      `json:"on,omitempty"`   // the object: a node or job ID, secret or token name, registry host or branch
	Repo  string      `json:"repo,omitempty"` // the object's repository; empty if it is cluster-wide
	// Build is the build that the action affected or created.
	Build BuildID `json:"build,omitempty"`
	// For a shell session: its ID, the attempt number and, once it is closed, its duration. Visit also holds the ID of
	// a RecordAudit command.
	Visit  string        `json:"visit,omitempty"`
	N      int           `json:"n,omitempty"`
	Stayed time.Duration `json:"stayed,omitempty"`
	// Comment is the user's comment on a decision, or the environment and the commits of a rollback.
	Comment string `json:"comment,omitempty"`
}

// AuditAction is the type of an audit event.
type AuditAction string

// The audit actions.
const (
	AuditNodeDrained        AuditAction = "node_drained"
	AuditNodeResumed        AuditAction = "node_resumed"
	AuditNodeRemoved        AuditAction = "node_removed"
	AuditSecretSet          AuditAction = "secret_set"
	AuditSecretRemoved      AuditAction = "secret_removed"
	AuditRegistrySet        AuditAction = "registry_set"
	AuditRegistryRemoved    AuditAction = "registry_removed"
	AuditRepoAdded          AuditAction = "repo_added"
	AuditRepoURLSet         AuditAction = "repo_url_set"
	AuditRepoWebhookSet     AuditAction = "repo_webhook_set"
	AuditRepoWebhookRemoved AuditAction = "repo_webhook_removed"
	AuditRepoRenamed        AuditAction = "repo_renamed"
	AuditRepoRemoved        AuditAction = "repo_removed"
	AuditRepoCleared        AuditAction = "repo_cleared"
	AuditEpochRaised        AuditAction = "epoch_raised"
	AuditScheduleFired      AuditAction = "schedule_fired"
	AuditSchedulesDropped   AuditAction = "schedules_dropped"
	AuditJobApproved        AuditAction = "job_approved"
	AuditJobRejected        AuditAction = "job_rejected"
	AuditBuildCanceled      AuditAction = "build_canceled"
	AuditBuildStarted       AuditAction = "build_started"
	AuditBuildRetried       AuditAction = "build_retried"
	AuditJobCanceled        AuditAction = "job_canceled"
	AuditJobRetried         AuditAction = "job_retried"
	AuditScheduleSkipped    AuditAction = "schedule_skipped"
	AuditTokenCreated       AuditAction = "token_created"
	AuditTokenRevoked       AuditAction = "token_revoked"
	AuditWorkerTokenCreated AuditAction = "worker_token_created"
	AuditWorkerTokenRevoked AuditAction = "worker_token_revoked"
	AuditForgeSet           AuditAction = "forge_set"
	AuditForgeRemoved       AuditAction = "forge_removed"
	AuditWebhookSet         AuditAction = "webhook_set"
	AuditWebhookRemoved     AuditAction = "webhook_removed"
	AuditSettingSet         AuditAction = "setting_set"
	AuditSettingUnset       AuditAction = "setting_unset"
	AuditShellOpened        AuditAction = "job_entered"
	AuditShellClosed        AuditAction = "job_left"
)

// The audit actions of RecordAudit.
const (
	AuditSnapshotDownloaded AuditAction = "snapshot_downloaded"
	AuditLeaveStarted       AuditAction = "leave_started"
	AuditNodeLeft           AuditAction = "node_left"
	AuditClusterRestored    AuditAction = "cluster_restored"
	AuditClusterRecovered   AuditAction = "cluster_recovered"
)

// RecordAudit records an action that changes nothing else in the state, such as a backup. It does nothing if the audit
// log already has an event with the same ID.
type RecordAudit struct {
	ID     string      `json:"id"`
	Action AuditAction `json:"action"`
	By     string      `json:"by,omitempty"`
	Target string      `json:"target,omitempty"`
}

func (tx *txn) recordAudit(c *RecordAudit) error {
	if c.ID == "" || c.Action == "" {
		return fmt.Errorf("%w: an audit event requires an ID and an action", ErrInvalid)
	}
	it := tx.auditEvents.Root().Iterator()
	for _, event, ok := it.Next(); ok; _, event, ok = it.Next() {
		if event.Visit == c.ID {
			return nil
		}
	}
	tx.audit(AuditEvent{Did: c.Action, By: c.By, On: c.Target, Visit: c.ID})
	return nil
}

// The values of AuditEvent.By for actors other than API tokens.
const (
	ByAdmin   = "admin"   // a user of the cluster token
	ByCluster = "cluster" // the leader, acting automatically
	ByClock   = "clock"   // a schedule
	ByWebhook = "webhook" // a forge
	// ByCatchUp is the poll of a remote that finds pushes missed during an outage.
	ByCatchUp = "catch-up"
)

// maxAuditEvents limits the audit log. Above it, the oldest events are deleted.
const maxAuditEvents = 10_000

// audit appends an event to the audit log.
func (tx *txn) audit(event AuditEvent) {
	event.Seq, event.Index, event.Term, event.At = tx.nextAuditSeq, tx.index, tx.term, tx.now
	if event.By == "" {
		event.By = ByCluster
	}
	tx.nextAuditSeq++
	tx.auditEvents.Insert(seqKey(event.Seq), &event)
	if event.Seq > maxAuditEvents {
		tx.auditEvents.Delete(seqKey(event.Seq - maxAuditEvents))
	}
}

// AuditEvents yields the audit events with a Seq lower than before, newest first. If before is 0, it yields all of
// them.
func (s *State) AuditEvents(before uint64) iter.Seq[*AuditEvent] {
	return func(yield func(*AuditEvent) bool) {
		it := s.auditEvents.Root().ReverseIterator()
		if before > 0 {
			it.SeekReverseLowerBound(seqKey(before - 1))
		}
		for {
			_, event, ok := it.Previous()
			if !ok || !yield(event) {
				return
			}
		}
	}
}
