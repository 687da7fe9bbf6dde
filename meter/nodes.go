package meter

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/codepr/narwhal/fsm"
)

var workers = desc("workers", "Workers, by pool or token, and by state: idle, busy or drained.", "name", "state")

// nodeTotals is the capacity and the load of one node, or of a group of workers.
type nodeTotals struct {
	jobs, paused                int
	cpu, memory                 float64
	reservedCPU, reservedMemory float64
	idle, busy, drained         int
}

func (t *nodeTotals) add(n *fsm.Node) {
	t.jobs += n.Placed
	if n.Paused != nil {
		t.paused++
	}
	t.reservedCPU += float64(n.Reserved.CPU) / 1000
	t.reservedMemory += float64(n.Reserved.Memory)
	if !n.PlanOnly {
		t.cpu += float64(n.Capacity.CPU) / 1000
		t.memory += float64(n.Capacity.Memory)
	}
	switch {
	case n.Placed > 0:
		t.busy++
	case n.Drained || n.Spent():
		t.drained++
	default:
		t.idle++
	}
}

func (t *nodeTotals) collect(ch chan<- prometheus.Metric, id, name string) {
	gauge(ch, placedJobs, float64(t.jobs), id, name)
	gauge(ch, nodePaused, float64(t.paused), id, name)
	gauge(ch, nodeCPU, t.cpu, id, name)
	gauge(ch, nodeCPUReserved, t.reservedCPU, id, name)
	gauge(ch, nodeMem, t.memory, id, name)
	gauge(ch, nodeMemReserved, t.reservedMemory, id, name)
}

// collectNodes exports each member, and each group of workers as one node with the ID "workers". A series for each worker
// would grow without limit, because workers come and go.
func collectNodes(ch chan<- prometheus.Metric, s *fsm.State) {
	groups := make(map[string]*nodeTotals)
	for n := range s.Nodes() {
		if n.Worker == nil {
			var member nodeTotals
			member.add(n)
			member.collect(ch, string(n.ID), n.Name)
			gauge(ch, nodeDrained, boolValue(n.Drained), string(n.ID), n.Name)
			continue
		}
		name := workerGroup(s, n.Worker)
		if groups[name] == nil {
			groups[name] = &nodeTotals{}
		}
		groups[name].add(n)
	}
	for name, group := range groups {
		group.collect(ch, "workers", name)
		gauge(ch, workers, float64(group.idle), name, "idle")
		gauge(ch, workers, float64(group.busy), name, "busy")
		gauge(ch, workers, float64(group.drained), name, "drained")
	}
}

// workerGroup returns the name of a worker's pool, or of its token if other workers can share that.
func workerGroup(s *fsm.State, w *fsm.Worker) string {
	switch token, ok := s.WorkerToken(w.Token); {
	case !ok:
		return "(revoked)"
	case token.Pool != "":
		return token.Pool
	case token.SingleUse:
		return "(single-use)"
	default:
		return token.Name
	}
}
