package sched

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// SilenceReport is the leader's latest list of nodes that have missed heartbeats. Each node keeps the report in
// memory. If the node becomes the next leader, it continues the lease timeouts of the listed nodes instead of
// restarting them.
type SilenceReport struct {
	At     time.Time // when the report arrived, on this node's clock
	Silent map[fsm.NodeID]time.Duration
}

// silentFor returns how long a node has been silent at now, according to the report. It ignores a report older than
// maxAge, because the node may have reached another leader since.
func (r SilenceReport) silentFor(id fsm.NodeID, now time.Time, maxAge time.Duration) time.Duration {
	age := now.Sub(r.At)
	silent, ok := r.Silent[id]
	if !ok || age > maxAge {
		return 0
	}
	return silent + age
}
