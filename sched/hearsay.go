package sched

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Hearsay is what a node was told last of the nodes that its leader does not hear. It is
// kept in memory for the case that this node leads next: a node that died shortly before
// its leader is then not waited for from the start.
type SilenceReport struct {
	At     time.Time // when it came, by this node's clock
	Silent map[fsm.NodeID]time.Duration
}

// since is how long a node has not been heard, as far as is known at now. What is old says
// nothing: whoever was silent then may have been heard by others since.
func (h SilenceReport) silentFor(id fsm.NodeID, now time.Time, maxAge time.Duration) time.Duration {
	age := now.Sub(h.At)
	silent, ok := h.Silent[id]
	if !ok || age > maxAge {
		return 0
	}
	return silent + age
}
