package replica

import (
	"github.com/codepr/narwhal/fsm"
)

// Deprecated: Use [Replica.OnApply].
//
//go:fix inline
func (r *Replica) Tell(fn func(*fsm.State)) { r.OnApply(fn) }
