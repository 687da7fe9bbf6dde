package sched

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// WhyNever is like Why for jobs in any status. It has no reasons for a job that a node or a pool could run when idle.
// Otherwise the last reason is a summary.
func WhyNever(s *fsm.State, jobs ...*fsm.Job) [][]fsm.Reason {
	sel := newSelector(s)
	out := make([][]fsm.Reason, len(jobs))
	for i, j := range jobs {
		if sel.fitsSomeNode(j) {
			continue
		}

		class := sel.classOf(j)
		nodes := make([]fsm.Reason, len(sel.nodes))
		for k, n := range sel.nodes {
			nodes[k] = nodeReason(class, Presence{}, n, j)
			nodes[k].Node, nodes[k].Name = n.ID, n.Name
		}

		reasons := slices.Concat(poolReasons(class, time.Time{}, j), mergeWorkers(sel, nodes))
		if summary := unschedulableSummary(sel, j, reasons); summary != nil {
			out[i] = append(reasons, summary...)
		}
	}
	return out
}
