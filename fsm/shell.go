package fsm

import (
	"fmt"
	"slices"
	"time"
)

// RecordShellSession records in the audit log that a user opened or closed a shell in an attempt. A shell can be
// opened only in a running attempt, or in a failed one that its node retains; otherwise the command fails with
// ErrUnknownJob, ErrStale or ErrNotRunning. Closing is recorded even if the job has ended or its build has been
// pruned.
type RecordShellSession struct {
	ID   string `json:"id"` // session ID, the same for opening and closing
	Job  JobID  `json:"job"`
	N    int    `json:"n"` // attempt number
	By   string `json:"by"`
	Left bool   `json:"left,omitempty"`
	// Stayed is the duration of the session. It is set if Left is true, which means that the shell was closed.
	Stayed time.Duration `json:"stayed,omitempty"`
}

func (tx *txn) recordShellSession(c *RecordShellSession) error {
	if c.ID == "" || c.N < 1 {
		return fmt.Errorf("%w: a shell session requires an ID and an attempt", ErrInvalid)
	}
	event := AuditEvent{Did: AuditShellOpened, By: c.By, On: c.Job.String(), Build: c.Job.Build, Visit: c.ID, N: c.N}
	if b, ok := tx.builds.Get(c.Job.Build.key()); ok {
		event.Repo = b.Commit.Repo
	}
	if c.Left {
		event.Did, event.Stayed = AuditShellClosed, c.Stayed
	} else if err := tx.checkShellAllowed(c); err != nil {
		return err
	}
	for existing := range tx.shellEventsSince(tx.now.Add(-c.Stayed - shellDedupWindow)) {
		if existing.Visit == c.ID && existing.Did == event.Did {
			return nil // a retry of a command that was already applied
		}
	}
	tx.audit(event)
	return nil
}

// shellDedupWindow is how far back to search for a duplicate. It exceeds any command delay plus clock skew.
const shellDedupWindow = time.Hour

func (tx *txn) checkShellAllowed(c *RecordShellSession) error {
	j, ok := tx.jobs.Get(c.Job.key())
	if !ok {
		return ErrUnknownJob
	}
	switch a, _ := j.Current(); {
	case a.N != c.N:
		return ErrStale
	case !a.AllowsShell():
		return ErrNotRunning
	}
	return nil
}

// AllowsShell reports whether the attempt's status permits opening a shell. Its node decides whether that is
// actually possible.
func (a Attempt) AllowsShell() bool { return a.Status == Running || a.Status == Failed }

// ShellSessions returns the audit events for the shells opened and closed in a build's jobs, oldest first.
func (s *State) ShellSessions(b *Build) []*AuditEvent {
	var list []*AuditEvent
	for event := range s.shellEventsSince(b.CreatedAt) {
		if event.Build == b.ID {
			list = append(list, event)
		}
	}
	slices.Reverse(list)
	return list
}

// shellEventsSince yields the audit events of shell sessions since the given time, newest first.
func (s *State) shellEventsSince(since time.Time) func(func(*AuditEvent) bool) {
	return func(yield func(*AuditEvent) bool) {
		for event := range s.AuditEvents(0) {
			if event.At.Before(since) || (event.Did == AuditShellOpened || event.Did == AuditShellClosed) && !yield(event) {
				return
			}
		}
	}
}
