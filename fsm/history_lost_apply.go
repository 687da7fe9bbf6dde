package fsm

import (
	"fmt"
)

// ForgetLostBuilds removes the lost segments from the manifest. It fails with ErrInvalid if they have more builds than
// the admin has accepted to lose.
type ForgetLostBuilds struct {
	Accepted int    `json:"accepted"`
	By       string `json:"by"`
}

// AuditLostBuildsForgotten is the audit action of ForgetLostBuilds.
const AuditLostBuildsForgotten AuditAction = "lost_builds_forgotten"

func (tx *txn) forgetLostBuilds(c *ForgetLostBuilds) error {
	lost := tx.Manifest().LostBuilds()
	switch {
	case lost == 0:
		return nil
	case tx.restoreUnconfirmed:
		return fmt.Errorf("%w: the restore or recovery is not confirmed; see `narwhal snapshot confirm --help`", ErrInvalid)
	case lost > c.Accepted:
		return fmt.Errorf("%w: the number of lost builds is %d; to delete them permanently, add --accept-lost-builds %[2]d",
			ErrInvalid, lost)
	}

	for _, s := range tx.Manifest().Segments {
		if s.Lost {
			builds := fmt.Sprintf("%d in the range %d-%d", s.Remaining(), s.First, s.Last)
			tx.audit(AuditEvent{Did: AuditLostBuildsForgotten, By: c.By, On: builds})
			tx.deleteArchived(s, func(int) bool { return true })
		}
	}
	return nil
}
