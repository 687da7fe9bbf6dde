package fsm

import (
	"fmt"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// SetLeaseBound records how long after a leader change a node may still run a job with on_node_loss: fail, under a
// lease from the previous leader. The leader raises the bound before it grants a longer lease, and lowers it after
// the longer leases have expired.
type SetLeaseBound struct {
	Bound time.Duration `json:"bound"`
}

// LeaseBound returns the bound of the last SetLeaseBound, or 0 if no leader has recorded one.
func (s *State) LeaseBound() time.Duration { return s.leaseBound }

func (tx *txn) setLeaseBound(c *SetLeaseBound) error {
	if tx.version < stateversion.Repos || c.Bound <= 0 {
		return fmt.Errorf("%w: lease bound %s at state version %d", ErrInvalid, c.Bound, tx.version)
	}
	tx.leaseBound = c.Bound
	return nil
}

func (s *State) verifyLeaseBound() error {
	if s.leaseBound < 0 || s.leaseBound > 0 && s.version < stateversion.Repos {
		return fmt.Errorf("the lease bound is %s at state version %d", s.leaseBound, s.version)
	}
	return nil
}
