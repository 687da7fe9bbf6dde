package gateway

import (
	"crypto/sha256"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func TestWorkerThatAnAdminHasDrainedIsNotForgotten(t *testing.T) {
	digest := sha256.Sum256(nil)
	token := fsm.WorkerToken{Name: "office", Digest: digest[:], Trust: []fsm.TrustLevel{fsm.TrustFork}}
	commands := []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}, {ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &token}},
	}
	for id, by := range map[fsm.NodeID]string{"worker_crashed": "", "worker_stopped": fsm.ByCluster, "worker_drained": "admin"} {
		commands = append(commands,
			fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: id, Incarnation: 1, Worker: &fsm.Worker{Token: token.ID()}}}},
			fsm.Command{DrainNode: &fsm.DrainNode{Node: id, Drain: by != "", By: by}})
	}
	state, results := fsm.Apply(fsm.New(), 1, 1, commands)
	for _, r := range results {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	g := &Gateway{Deps: Deps{State: func() *fsm.State { return state }}}
	got := slices.Sorted(maps.Keys(g.absentWorkers(nil, time.Now())))
	if want := []fsm.NodeID{"worker_crashed", "worker_stopped"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
