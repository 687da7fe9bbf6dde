package fsm

import (
	"fmt"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Backups is the outcome of the cluster's scheduled backups. It is also the command that replaces that record.
type Backups struct {
	// The last backup that was verified and complete.
	Location string    `json:"location,omitempty"`
	Name     string    `json:"name,omitempty"`
	Size     int64     `json:"size,omitempty"` // bytes
	SavedAt  time.Time `json:"saved_at,omitzero"`

	// StoredAt is the time of the last backup that was verified, even if it was incomplete. StateTime is State.Now of
	// the state in that backup.
	StoredAt  time.Time `json:"stored_at,omitzero"`
	StateTime time.Time `json:"state_time,omitzero"`

	// Error is empty if the last attempt succeeded.
	Error    string    `json:"error,omitempty"`
	FailedAt time.Time `json:"failed_at,omitzero"`
}

// Backups returns the outcome of the scheduled backups. It is zero before the first attempt.
func (s *State) Backups() Backups {
	if s.backups == nil {
		return Backups{}
	}
	return *s.backups
}

func (tx *txn) setBackups(c *Backups) error {
	if tx.version < stateversion.Outcomes {
		return fmt.Errorf("%w: scheduled backups start after all nodes are upgraded", ErrVersionTooNew)
	}
	tx.backups = new(*c)
	return nil
}
