package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestWorkersAreNotMembers(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	ids := w.AddWorkers(3)
	delete(w.Connected, ids[2])
	n := w.Nodes["a"]
	var list struct{ Nodes, Workers []api.Node }
	n.Call("GET", "/api/v1/nodes", "").Want(200).Decode(&list)
	n.Call("GET", "/api/v1/workers", "").Want(200).Decode(&list)
	if len(list.Nodes) != 2 || len(list.Workers) != 3 {
		t.Fatalf("got %d nodes and %d workers, want 2 and 3", len(list.Nodes), len(list.Workers))
	}
	if first := list.Workers[0]; !first.Alive || first.Used == nil || first.Worker.Token != "office" || list.Workers[2].Alive {
		t.Errorf("workers = %+v, want two connected ones and one that is not", list.Workers)
	}
	var status api.Status
	n.Call("GET", "/api/v1/status", "").Want(200).Decode(&status)
	if got := status.Workers; got.Total != 3 || got.Connected != 2 || got.Capacity.CPU != 4000 {
		t.Errorf("totals = %+v, want the capacity of two of three workers", got)
	}
	if len(status.Members) != 2 || status.Mixed != "" {
		t.Errorf("members %+v and versions %q count the workers", status.Members, status.Mixed)
	}
	var keys api.Keys
	n.Call("GET", "/api/v1/keys", "").Want(200).Decode(&keys)
	if plan := keys.Plan; len(plan.Nodes) != 2 || len(plan.MustRejoin) != 0 || plan.Refusal != "" {
		t.Errorf("the plan of a key rotation counts the workers: %+v", plan)
	}
}

func TestDrainAndRemoveWorker(t *testing.T) {
	w := newWorld(t, nil, "a")
	id, n := w.AddWorkers(1)[0], w.Nodes["a"]
	job := apitest.Job(w.Build("test"), 1)
	w.Assign(job, id)
	const name, path = "office-000000", "/api/v1/nodes/office-000000"
	for _, action := range []string{"drain", "resume"} {
		var got api.Node
		n.Call("POST", path+"/"+action, "").Want(200).Decode(&got)
		if got.ID != id || got.Drained != (action == "drain") || got.Jobs != 1 {
			t.Errorf("after %s: %+v", action, got)
		}
	}
	var removal api.NodeRemoval
	n.Call("DELETE", path, "").Want(200).Decode(&removal)
	if len(removal.Jobs) != 1 || !n.State().NodeRemoved(id) {
		t.Errorf("removal = %+v, want the worker removed with its job", removal)
	}
	n.Call("GET", path, "").WantProblem(404, api.CodeNotFound)

	var shown api.Job
	n.Call("GET", "/api/v1/jobs/1.1", "").Want(200).Decode(&shown)
	if shown.Status != fsm.Queued || shown.Attempts[0].NodeName != name {
		t.Errorf("job = %+v, want it queued again, with the name of the worker", shown)
	}
	var timeline api.Timeline
	n.Call("GET", "/api/v1/builds/1/timeline", "").Want(200).Decode(&timeline)
	named := 0
	for _, e := range timeline.Moments {
		if e.NodeName == name {
			named++
		}
	}
	if named != 3 {
		t.Errorf("timeline = %+v, want the worker's name at the assignment, the loss and the retry", timeline.Moments)
	}
}

func TestWorkerWithExclusiveJobIsNotRemoved(t *testing.T) {
	w := newWorld(t, nil, "a")
	id, build := w.AddWorkers(1)[0], w.Build()
	w.Assign(apitest.Job(build, 0), w.Order[0])
	w.Finish(apitest.Job(build, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{
		Name: "ship", Image: "alpine", OnNodeLoss: pipeline.NodeLossFail, Steps: []pipeline.Step{{Name: "step"}},
	}}}})
	w.Assign(apitest.Job(build, 1), id)
	var p api.Problem
	w.Nodes["a"].Call("DELETE", "/api/v1/nodes/office-000000", "").WantProblem(409, api.CodeConflict).Decode(&p)
	if !strings.Contains(p.Detail, "cancel the job, or drain the worker") {
		t.Errorf("got %q, want advice for a connected worker", p.Detail)
	}
}

func TestJobsOfDepartedWorker(t *testing.T) {
	w := newWorld(t, nil, "a")
	id := w.AddWorkers(1)[0]
	job := apitest.Job(w.Build("test", "lint"), 1)
	w.Assign(job, id)
	w.Finish(job, fsm.Outcome{Status: fsm.Passed})
	w.Must(fsm.Command{RemoveNode: &fsm.RemoveNode{Node: id}})
	var list struct{ Jobs []api.Job }
	w.Nodes["a"].Call("GET", "/api/v1/jobs?node=office-000000", "").Want(200).Decode(&list)
	if len(list.Jobs) != 1 || list.Jobs[0].ID != job {
		t.Errorf("jobs = %+v, want %s", list.Jobs, job)
	}
}
