package runner

import (
	"github.com/codepr/narwhal/fsm"
)

// Deprecated: Use [LogReplicator].
//
//go:fix inline
type Copies = LogReplicator

// Deprecated: Use [Watermark].
//
//go:fix inline
type Mark = Watermark

// Deprecated: Use [ParseWatermark].
//
//go:fix inline
func ParseMark(text string) (Watermark, error) { return ParseWatermark(text) }

// Deprecated: Use [Watermarks].
//
//go:fix inline
type Marks = Watermarks

// Deprecated: Use [Evictable].
//
//go:fix inline
type Kept = Evictable

// Deprecated: Use [Runner.ObjectDirsInUse].
//
//go:fix inline
func (r *Runner) Borrowed() []string { return r.ObjectDirsInUse() }

// Deprecated: Use [EvictionSource].
//
//go:fix inline
type Shelf = EvictionSource

// Deprecated: Use [ArchiveLimits].
//
//go:fix inline
type KeepLimits = ArchiveLimits

// Deprecated: Use [ErrNoMemory].
var ErrCrowded = ErrNoMemory

// Deprecated: Use [Action].
//
//go:fix inline
type Act = Action

// Deprecated: Use [FinalOutcome].
//
//go:fix inline
func Settle(s State, o fsm.Outcome) (fsm.Outcome, bool) { return FinalOutcome(s, o) }
