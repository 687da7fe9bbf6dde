package bucket

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Deprecated: Use [References].
//
//go:fix inline
type Needs = References

// Deprecated: Use [ReferencesOf].
//
//go:fix inline
func NeedsOf(s *fsm.State, now time.Time, keepLogs time.Duration) References {
	return ReferencesOf(s, now, keepLogs)
}

// Deprecated: Use [EvictCaches].
//
//go:fix inline
func LeastUsed(s *fsm.State, bucket fsm.NodeID, bytes int64) []fsm.Command {
	return EvictCaches(s, bucket, bytes)
}
