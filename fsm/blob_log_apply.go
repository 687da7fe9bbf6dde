package fsm

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (tx *txn) sealLog(c *SealLog) error {
	if c.Log.Digest == "" || len(c.Log.Holders) == 0 || c.Bytes < 0 {
		return fmt.Errorf("%w: a sealed log requires a blob with at least one holder", ErrInvalid)
	}
	j, ok := tx.jobs.Get(c.Ref.Job.key())
	if !ok || c.Ref.N < 1 || c.Ref.N > len(j.Attempts) {
		return ErrStale // its build has been pruned
	}
	a := j.Attempts[c.Ref.N-1]
	endUnknown := (a.LogEndUnknown || a.Log == nil && a.LogBytes == 0) && c.Log.Holders[0] != a.Node
	switch {
	case a.Token != c.Ref.Token:
		return ErrStale
	case !a.Status.Terminal():
		return ErrNotEnded
	case a.Log != nil && a.LogBytes > c.Bytes:
		return nil // a truncated replica
	case a.Log != nil && a.LogBytes == c.Bytes && len(a.Log.Holders) >= len(c.Log.Holders) && a.LogEndUnknown == endUnknown:
		return nil // a duplicate
	}
	if tx.version >= stateversion.Outcomes {
		a.LogMissing, a.LogEndUnknown = a.missingFrom(c), endUnknown
	}
	a.LogBytes = c.Bytes
	a.setLog(c.Log)
	next := *j
	next.Attempts = slices.Clone(j.Attempts)
	next.Attempts[c.Ref.N-1] = a
	tx.putJob(&next)
	return nil
}

// missingFrom returns the number of bytes that a sealed log lacks. After a host crash, the attempt's own node reports
// a length that includes holes, and then seals a log with a notice in their place.
func (a *Attempt) missingFrom(c *SealLog) int64 {
	if a.Cause == CauseNodeLost && c.Log.Holders[0] == a.Node {
		return 0
	}
	return max(0, a.LogBytes+a.LogMissing-c.Bytes)
}

// setLog records the sealed log or its new holders.
func (a *Attempt) setLog(log Blob) {
	a.Log = &log
	if a.LogMissing == 0 && (len(log.Holders) > 1 || log.Holders[0].IsBucket()) {
		a.LogOneCopy = false
	}
}
