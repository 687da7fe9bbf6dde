package api_test

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func TestRemoveNode(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	id := w.Build("test")
	w.Assign(job(id, 1), "c")
	for key, holders := range map[string][]fsm.NodeID{"lost": {"c"}, "copied": {"c", "b"}, "elsewhere": {"a"}} {
		w.Must(fsm.Command{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
			Repo: "acme/api", Scope: "repo", Key: key, Blob: fsm.Blob{Digest: key, Size: 7, Holders: holders},
		}}})
	}
	n := w.Nodes["a"]
	n.Call("DELETE", "/api/v1/nodes/c", "").WantProblem(409, api.CodeConflict) // alive
	n.Call("DELETE", "/api/v1/nodes/nobody", "").WantProblem(404, api.CodeNotFound)
	w.Nodes["b"].Down, w.Nodes["c"].Down = true, true
	n.Call("DELETE", "/api/v1/nodes/c", "").WantProblem(409, api.CodeConflict) // no majority
	w.Nodes["b"].Down = false

	var preview, removal api.NodeRemoval
	n.Call("GET", "/api/v1/nodes/host-c/removal", "").Want(200).Decode(&preview)
	wantLost := []api.LostFile{{Kind: fsm.BlobCache, Owner: "key lost of acme/api", Size: 7}}
	if preview.Removed || preview.Repaired != 1 || preview.Lost != 1 || !slices.Equal(preview.LostFiles, wantLost) ||
		!slices.Equal(preview.Jobs, []fsm.JobID{job(id, 1)}) {
		t.Errorf("preview: %+v", preview)
	}
	if n.State().NodeRemoved("c") {
		t.Fatal("the node was removed by a preview or a refused request")
	}

	n.CallWithoutToken("DELETE", "/api/v1/nodes/host-c", "", token(w, "alice", fsm.RoleAdmin)...).Want(200).Decode(&removal)
	if !removal.Removed || removal.Node.ID != "c" || n.State().QueuedCount() != 1 {
		t.Errorf("removal: %+v, with %d queued jobs", removal, n.State().QueuedCount())
	}
	n.Call("GET", "/api/v1/nodes/c", "").WantProblem(404, api.CodeNotFound)
	if last := slices.Collect(n.State().AuditEvents(0))[0]; last.Did != fsm.AuditNodeRemoved || last.By != "alice" {
		t.Errorf("last audit event: %+v", last)
	}
}
