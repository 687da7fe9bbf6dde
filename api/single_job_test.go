package api_test

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// newUpgradedWorld returns a one-node cluster at the current state version, and its node.
func newUpgradedWorld(t *testing.T) (*apitest.World, *apitest.Node) {
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	return w, w.Nodes["a"]
}

// wantAudit checks the action and target of each audit event, newest first.
func wantAudit(t *testing.T, n *apitest.Node, want ...string) {
	t.Helper()
	var got []string
	for e := range n.State().AuditEvents(0) {
		got = append(got, e.By+" "+string(e.Did)+" "+e.On)
	}
	if !slices.Equal(got, want) {
		t.Errorf("audit log %q, want %q", got, want)
	}
}

func TestCancelAndRetryOneJob(t *testing.T) {
	w, n := newUpgradedWorld(t)
	id := w.Build("test", "lint", "ship:test")
	var j api.Job
	for range 2 { // a client may repeat its request
		n.Call("POST", "/api/v1/jobs/1.1/cancel", "").Want(200).Decode(&j)
		if j.Status != fsm.Canceled {
			t.Fatalf("job is %s, want canceled", j.Status)
		}
	}
	n.Call("POST", "/api/v1/jobs/1.2/retry", "").WantProblem(409, api.CodeConflict) // it is still queued
	w.Assign(apitest.Job(id, 2), "a")
	w.Finish(apitest.Job(id, 2), fsm.Outcome{Status: fsm.Passed})
	n.Call("POST", "/api/v1/jobs/1.2/cancel", "").WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/jobs/1.3/retry", "").WantProblem(409, api.CodeConflict) // test did not pass
	n.Call("POST", "/api/v1/jobs/1.9/cancel", "").WantProblem(404, api.CodeNotFound)
	n.Call("POST", "/api/v1/jobs/1.9/retry", "").WantProblem(404, api.CodeNotFound)

	for range 2 {
		var b api.Build
		n.Call("POST", "/api/v1/jobs/1.1/retry", "", "Idempotency-Key", "k").Want(201).Decode(&b)
		if b.ID != 2 || b.Jobs[1].Status != fsm.Queued || b.Jobs[2].TakenFrom == nil || b.Jobs[3].Status != fsm.Blocked {
			t.Fatalf("retry: %+v", b)
		}
	}
	n.Call("POST", "/api/v1/jobs/1.2/retry", "", "Idempotency-Key", "k").WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/jobs/1.0/retry", "").Want(201)
	wantAudit(t, n, "admin build_retried 1", "admin job_retried 1.1", "admin job_canceled 1.1")
}

func TestRetryContinuesEarlierRetries(t *testing.T) {
	w, n := newUpgradedWorld(t)
	w.Build("test", "lint", "ship:test")
	finish := func(build fsm.BuildID, seq uint32, status fsm.Status) {
		w.Assign(apitest.Job(build, seq), "a")
		w.Finish(apitest.Job(build, seq), fsm.Outcome{Status: status})
	}
	retry := func(path, body string, want fsm.BuildID) {
		t.Helper()
		var b api.Build
		n.Call("POST", "/api/v1/"+path+"/retry", body, "Idempotency-Key", path).Want(201).Decode(&b)
		if b.ID != want {
			t.Fatalf("the retry of %s is in build %d, want %d", path, b.ID, want)
		}
	}
	finish(1, 1, fsm.Failed)
	finish(1, 2, fsm.Failed)

	retry("jobs/1.1", "", 2)
	retry("jobs/1.2", "", 2)
	n.Call("POST", "/api/v1/jobs/1.1/retry", "").WantProblem(409, api.CodeConflict) // it is queued in build 2
	finish(2, 1, fsm.Passed)
	finish(2, 2, fsm.Failed)
	finish(2, 3, fsm.Passed)

	retry("builds/1", `{"failed": true}`, 3)
	finish(3, 2, fsm.Passed)
	if b, _ := n.State().Build(3); b.Status != fsm.Passed {
		t.Errorf("build 3 is %s, want it to pass without running ship again", b.Status)
	}
	n.Call("POST", "/api/v1/builds/1/retry", `{"failed": true}`).WantProblem(409, api.CodeConflict)

	// A client may repeat its requests.
	retry("jobs/1.1", "", 2)
	retry("jobs/1.2", "", 2)
	retry("builds/1", `{"failed": true}`, 3)
}

func TestRetryWhileOtherJobsRun(t *testing.T) {
	w, n := newUpgradedWorld(t)
	id := w.Build("test", "lint", "ship:test")
	for i, request := range [][2]string{{"jobs/1.1", ""}, {"builds/1", `{"failed": true}`}} {
		w.Assign(apitest.Job(id, 1), "a")
		w.Finish(apitest.Job(id, 1), fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
		for range 2 { // a client may repeat its request
			var b api.Build
			n.Call("POST", "/api/v1/"+request[0]+"/retry", request[1], "Idempotency-Key", request[0]).Want(201).Decode(&b)
			if test := b.Jobs[1]; b.ID != id || test.Status != fsm.Queued || len(test.Attempts) != i+1 ||
				b.Jobs[3].Status != fsm.Blocked {
				t.Fatalf("retry of %s: %+v", request[0], b)
			}
		}
	}
	wantAudit(t, n, "admin build_retried 1", "admin job_retried 1.1")
}

func TestOneJobRequiresAnUpgradedCluster(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Build("test")
	w.Nodes["a"].Call("POST", "/api/v1/jobs/1.1/cancel", "").WantProblem(409, api.CodeConflict)
	if j, _ := w.Nodes["a"].State().Job(apitest.Job(1, 1)); j.Status != fsm.Queued {
		t.Errorf("job is %s, want queued", j.Status)
	}
}

func TestQueueLimit(t *testing.T) {
	w, n := newUpgradedWorld(t)
	w.Must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: fsm.QueueLimitSetting, Value: "1"}}}})
	w.Build()
	n.Call("POST", "/api/v1/builds/1/retry", "").WantProblem(429, api.CodeQueueFull)
	n.Call("POST", "/api/v1/builds/1/cancel", "").Want(200)
	n.Call("POST", "/api/v1/builds/1/retry", "").Want(201)
}

func TestRunScheduleNow(t *testing.T) {
	w, n := newUpgradedWorld(t)
	addScheduledBuild(w, "acme/api",
		pipeline.Schedule{Cron: "@daily", Timezone: "UTC", Branch: "main", Inputs: map[string]string{"suite": "full"}})
	before := slices.Collect(n.State().Schedules())[0]
	var page schedulePage
	n.Call("GET", "/api/v1/schedules", "").Want(200).Decode(&page)
	var b api.Build
	n.Call("POST", "/api/v1/schedules/"+page.Schedules[0].ID+"/run", "").Want(201).Decode(&b)
	if b.Event != fsm.EventSchedule || b.SHA != sha || b.Inputs["suite"] != "full" {
		t.Errorf("build %+v", b)
	}
	if after := slices.Collect(n.State().Schedules())[0]; !after.Last.Equal(before.Last) {
		t.Errorf("the last due time moved from %s to %s", before.Last, after.Last)
	}
	wantAudit(t, n, "admin schedule_fired main")
	n.Call("POST", "/api/v1/schedules/0000/run", "").WantProblem(404, api.CodeNotFound)
}
