package meter

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/codepr/narwhal/fsm"
)

var (
	poolDemand = desc("pool_demand_machines",
		"Machines that a pool needs for its running jobs and for those that may start.", "pool")
	poolDesired  = desc("pool_desired_machines", "A pool's demand within its minimum and maximum.", "pool")
	poolMachines = desc("pool_machines", "Machines of a pool, by status.", "pool", "status")
	poolTime     = desc("pool_machine_seconds", "Total lifetime of the machines that a pool has created.", "pool")
	poolFailed   = desc("pool_failed", "1 if a pool cannot create, list or destroy machines, otherwise 0.", "pool")
)

func collectPools(ch chan<- prometheus.Metric, s *fsm.State, now time.Time) {
	for _, p := range s.Pools() {
		if p.Removed && len(p.Machines) == 0 {
			continue
		}
		name, c := p.Spec.Name, s.CountMachines(p)
		gauge(ch, poolDemand, float64(p.Status.Demand), name)
		gauge(ch, poolDesired, float64(p.Desired()), name)
		gauge(ch, poolMachines, float64(c.Starting), name, "starting")
		gauge(ch, poolMachines, float64(c.Busy), name, "busy")
		gauge(ch, poolMachines, float64(c.Idle), name, "idle")
		gauge(ch, poolMachines, float64(c.Stopping), name, "stopping")
		gauge(ch, poolFailed, boolValue(p.Removed || p.Status.Error != "" || p.Status.CleanupError != ""), name)
		// It is not a counter, because a restore or a clock that differs from the leader's can lower it.
		gauge(ch, poolTime, p.MachineTime(now).Seconds(), name)
	}
}
