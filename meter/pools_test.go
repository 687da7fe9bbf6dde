package meter

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestPoolMetrics(t *testing.T) {
	f := newFixture(t)
	f.apply(0, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	f.apply(0, fsm.Command{SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{{
		Name: "ci", Trust: []fsm.TrustLevel{fsm.TrustFork}, Executor: "docker", Max: 5,
		Size: pipeline.Resources{CPU: 4000, Memory: 8 << 30},
	}}}})
	f.apply(0, fsm.Command{ChangePool: &fsm.ChangePool{Pool: "ci", Add: "m1", Digest: make([]byte, 32)}})
	f.apply(time.Minute, fsm.Command{ChangePool: &fsm.ChangePool{Pool: "ci", Status: &fsm.PoolStatus{Demand: 7, Error: "quota"}}})
	f.wantMetrics(t, map[string]string{
		`narwhal_pool_demand_machines{pool="ci"}`: "7", `narwhal_pool_desired_machines{pool="ci"}`: "5",
		`narwhal_pool_machines{pool="ci",status="starting"}`: "1", `narwhal_pool_machines{pool="ci",status="busy"}`: "0",
		`narwhal_pool_machine_seconds{pool="ci"}`: "60", `narwhal_pool_failed{pool="ci"}`: "1",
	})
}
