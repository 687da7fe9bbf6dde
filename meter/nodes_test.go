package meter

import (
	"crypto/sha256"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestWorkersAreGrouped(t *testing.T) {
	f := newFixture(t)
	f.apply(0, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	capacity := pipeline.Resources{CPU: 2000, Memory: 1 << 30}
	f.apply(0, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "a", Name: "a", Capacity: capacity, PlanOnly: true}}})
	for i := range 90 {
		token := []fsm.WorkerToken{
			{Name: "office"}, {Name: fmt.Sprint("vm-", i), SingleUse: true, Pool: "cloud"}, {Name: fmt.Sprint("once-", i), SingleUse: true},
		}[i%3]
		digest, id := sha256.Sum256([]byte(token.Name)), fsm.NodeID(fmt.Sprint("worker_", i))
		token.Digest, token.Trust = digest[:], []fsm.TrustLevel{fsm.TrustFork}
		f.apply(0, fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &token}})
		if token.SingleUse {
			f.apply(0, fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Use: token.ID(), Worker: id}})
		}
		node := fsm.Node{ID: id, Capacity: capacity, Worker: &fsm.Worker{Token: token.ID()}}
		f.apply(0, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: node}})
	}
	f.apply(0, fsm.Command{DrainNode: &fsm.DrainNode{Node: "worker_0", Drain: true}})

	response := httptest.NewRecorder()
	f.meter.Handler().ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
	text := response.Body.String()
	for _, want := range []string{
		`narwhal_node_capacity_cpu_cores{name="a",node="a"} 0`,
		`narwhal_node_capacity_cpu_cores{name="office",node="workers"} 60`,
		`narwhal_node_capacity_cpu_cores{name="cloud",node="workers"} 60`,
		`narwhal_workers{name="(single-use)",state="idle"} 30`,
		`narwhal_workers{name="office",state="idle"} 29`, `narwhal_workers{name="office",state="drained"} 1`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if strings.Contains(text, `="worker_`) {
		t.Error("a worker has its own series")
	}
}
