package apitest

import (
	"crypto/sha256"
	"fmt"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// AddWorkers adds the token "office" and n connected workers, from office-000000 on. Each has two CPUs. The token admits
// the jobs of World.Build.
func (w *World) AddWorkers(n int) (ids []fsm.NodeID) {
	w.T.Helper()
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	digest := sha256.Sum256(nil)
	token := fsm.WorkerToken{Name: "office", Digest: digest[:], Trust: []fsm.TrustLevel{fsm.TrustRepository}}
	w.Must(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &token}})
	w.Connected = make(map[fsm.NodeID]api.NodeUsage)
	for i := range n {
		id := fsm.NodeID(fmt.Sprintf("worker_%06d", i))
		w.Must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
			ID: id, Incarnation: 1, Version: "old", Capacity: pipeline.Resources{CPU: 2000, Memory: 1 << 30},
			Worker: &fsm.Worker{Token: token.ID()},
		}}})
		ids, w.Connected[id] = append(ids, id), api.NodeUsage{CPU: 100}
	}
	return ids
}
