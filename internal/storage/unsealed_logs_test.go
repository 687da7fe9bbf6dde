package storage

import (
	"net/http"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestCountOfUnsealedLogs(t *testing.T) {
	synced := fsm.Outcome{Status: fsm.Passed, LogBytes: 10}
	oneCopy := fsm.Outcome{Status: fsm.Passed, LogBytes: 10, LogOneCopy: true}
	lost := fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Permanent: true}
	for name, tt := range map[string]struct {
		outcome             fsm.Outcome
		age                 time.Duration
		alive, removed      bool // the attempt's node
		replica             bool // on node b
		statusOfC           int  // node c's response to every request; 0 if it works
		single, unavailable int
		unchecked           bool
	}{
		"live node":                     {outcome: synced, alive: true, replica: true},
		"live node, one copy":           {outcome: oneCopy, alive: true, single: 1},
		"replica":                       {outcome: synced, replica: true, single: 1},
		"old replica":                   {outcome: synced, age: time.Hour, replica: true, single: 1},
		"no replica":                    {outcome: synced, unavailable: 1},
		"old log in an idle cluster":    {outcome: synced, age: time.Hour},
		"one copy, partial replica":     {outcome: oneCopy, replica: true, single: 1},
		"one copy, no replica":          {outcome: oneCopy, age: time.Hour, unavailable: 1},
		"one copy on a removed node":    {outcome: oneCopy, removed: true},
		"lost attempt":                  {outcome: lost, replica: true, single: 1},
		"lost attempt without a log":    {outcome: lost},
		"a node has an earlier release": {outcome: synced, statusOfC: http.StatusNotFound, single: 1},
		"a node fails":                  {outcome: lost, statusOfC: http.StatusInternalServerError, unchecked: true},
	} {
		t.Run(name, func(t *testing.T) {
			now := func() time.Time { return time.Now().Add(-tt.age) }
			w := apitest.New(t, func(cfg *api.Config) { cfg.Now = now }, "a", "d")
			job := apitest.Job(w.Build("test"), 1)
			w.Assign(job, "d")
			ref := w.Ref(job)
			w.Finish(job, tt.outcome)
			if tt.removed {
				w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
				w.Must(fsm.Command{RemoveDeadNode: &fsm.RemoveDeadNode{Node: "d"}})
			}
			f := newClusterFixture(t)
			f.LogReplicas, f.WorkerLogs = openReplicas(t), &WorkerLogs{Files: openReplicas(t)}
			b := serveReplicas(t, f.b)
			if tt.replica {
				if _, err := b.Append("d", ref, 0, []byte("line\n")); err != nil {
					t.Fatal(err)
				}
			}
			if tt.statusOfC == 0 {
				serveReplicas(t, f.c)
			} else {
				f.c.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(tt.statusOfC) })
			}
			if tt.alive {
				f.planner.Alive = append(f.planner.Alive, "d")
			}
			got, _ := f.count(t.Context(), f.planner, w.Nodes["a"].State(), nil, nil)
			if got.Single != tt.single || got.Unavailable != tt.unavailable || (got.Err != nil) != tt.unchecked {
				t.Errorf("got %+v, want %d with one copy, %d unavailable, an error: %t",
					got, tt.single, tt.unavailable, tt.unchecked)
			}
		})
	}
}

func TestCountOfAWorkersUnsealedLog(t *testing.T) {
	w := apitest.New(t, nil, "a")
	token := fsm.WorkerToken{Digest: make([]byte, 32), Name: "office", Trust: []fsm.TrustLevel{fsm.TrustRepository}}
	worker, _ := w.Nodes["a"].State().Node("a")
	registration := fsm.Node{ID: "worker_1", Incarnation: 1, Capacity: worker.Capacity, Worker: &fsm.Worker{Token: token.ID()}}
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Must(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &token}})
	w.Must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: registration}})
	job := apitest.Job(w.Build("test"), 1)
	w.Assign(job, registration.ID)
	ref := w.Ref(job)
	w.Finish(job, fsm.Outcome{Status: fsm.Passed, LogBytes: 5})
	f := newClusterFixture(t)
	f.LogReplicas, f.WorkerLogs = openReplicas(t), &WorkerLogs{Files: openReplicas(t)}
	b := serveReplicas(t, f.b)
	serveReplicas(t, f.c)
	for i, store := range []*copies.ReplicaStore{f.WorkerLogs.Files, b} {
		if _, err := store.Append(registration.ID, ref, 0, []byte("line\n")); err != nil {
			t.Fatal(err)
		}
		got, _ := f.count(t.Context(), f.planner, w.Nodes["a"].State(), nil, nil)
		if got.Single != 1-i || got.Unavailable != 0 || got.Err != nil {
			t.Errorf("with %d copies: got %+v", i+1, got)
		}
	}
}

func openReplicas(t *testing.T) *copies.ReplicaStore {
	t.Helper()
	replicas, err := copies.OpenReplicaStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return replicas
}

// serveReplicas adds the routes of a new node to mux, and returns that node's replicas.
func serveReplicas(t *testing.T, mux *http.ServeMux) *copies.ReplicaStore {
	t.Helper()
	node := newServerFixture(t)
	node.LogReplicas, node.WorkerLogs = openReplicas(t), &WorkerLogs{Files: openReplicas(t)}
	mux.Handle("/", node.mux)
	return node.LogReplicas
}
