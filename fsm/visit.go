package fsm

import (
	"fmt"
	"slices"
	"time"
)

// NoteVisit writes down that a person has entered an attempt, to look around among its
// steps, or has left it. Only what runs can be entered, and what has failed, where its node
// keeps that: refused with ErrUnknownJob, ErrStale or ErrNotRunning. Who leaves may do so after the job, or even its build, is gone.
type RecordShellSession struct {
	ID   string `json:"id"` // the visit's, the same for both
	Job  JobID  `json:"job"`
	N    int    `json:"n"` // the attempt's
	By   string `json:"by"`
	Left bool   `json:"left,omitempty"`
	// Stayed is how long they were there, with Left.
	Stayed time.Duration `json:"stayed,omitempty"`
}

func (tx *txn) recordShellSession(c *RecordShellSession) error {
	if c.ID == "" || c.N < 1 {
		return fmt.Errorf("%w: a visit needs an ID and an attempt", ErrInvalid)
	}
	d := AuditEvent{Did: AuditShellOpened, By: c.By, On: c.Job.String(), Build: c.Job.Build, Visit: c.ID, N: c.N}
	if b, ok := tx.builds.Get(c.Job.Build.key()); ok {
		d.Repo = b.Commit.Repo
	}
	if c.Left {
		d.Did, d.Stayed = AuditShellClosed, c.Stayed
	} else if err := tx.checkShellAllowed(c); err != nil {
		return err
	}
	for known := range tx.shellEventsSince(tx.now.Add(-c.Stayed - shellDedupWindow)) {
		if known.Visit == c.ID && known.Did == d.Did {
			return nil // it was not known whether the first word had arrived
		}
	}
	tx.audit(d)
	return nil
}

// visitSlack is more than a command is on its way, and more than clocks differ.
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

// Enterable reports whether a person may look into the attempt: its node says whether they
// can.
func (a Attempt) AllowsShell() bool { return a.Status == Running || a.Status == Failed }

// Visits are the lines of the audit log that tell who entered a build's jobs and left
// them, the oldest first.
func (s *State) ShellSessions(b *Build) []*AuditEvent {
	var list []*AuditEvent
	for d := range s.shellEventsSince(b.CreatedAt) {
		if d.Build == b.ID {
			list = append(list, d)
		}
	}
	slices.Reverse(list)
	return list
}

// visits yields those since a time, the newest first.
func (s *State) shellEventsSince(since time.Time) func(func(*AuditEvent) bool) {
	return func(yield func(*AuditEvent) bool) {
		for d := range s.AuditEvents(0) {
			if d.At.Before(since) || (d.Did == AuditShellOpened || d.Did == AuditShellClosed) && !yield(d) {
				return
			}
		}
	}
}
