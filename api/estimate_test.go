package api_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// The explanation of a job that has run before estimates its start and end.
func TestEstimates(t *testing.T) {
	now := time.Now()
	w := newWorld(t, func(c *api.Config) { c.Now = func() time.Time { return now } }, "a")
	run := func(id fsm.JobID, d time.Duration) {
		w.Assign(id, "a")
		w.Start(id)
		now = now.Add(d)
		w.Finish(id, fsm.Outcome{Status: fsm.Passed})
	}
	earlier := w.Build("test", "ship:test")
	run(job(earlier, 1), 4*time.Minute)
	run(job(earlier, 2), time.Minute)
	id := w.Build("test", "ship:test")
	want := func(seq uint32, want api.Estimate) {
		t.Helper()
		var e api.Explanation
		w.Nodes["a"].Call("GET", "/api/v1/jobs/"+job(id, seq).String()+"/why", "").Want(200).Decode(&e)
		if e.Estimate != want {
			t.Errorf("job %d, %s: %+v, want %+v", seq, e.Status, e.Estimate, want)
		}
	}
	want(1, api.Estimate{Usual: 4 * time.Minute})
	want(2, api.Estimate{Usual: time.Minute, BeginsIn: 4 * time.Minute})
	w.Assign(job(id, 1), "a")
	w.Start(job(id, 1))
	now = now.Add(3 * time.Minute)
	want(1, api.Estimate{Usual: 4 * time.Minute, Left: time.Minute})
	want(2, api.Estimate{Usual: time.Minute, BeginsIn: time.Minute})
	w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Passed})
	want(1, api.Estimate{})
	want(2, api.Estimate{Usual: time.Minute})
}

// A job that has reused a result says nothing about how long its steps take.
func TestEstimatesIgnoreReusedResults(t *testing.T) {
	now := time.Now()
	w := newWorld(t, func(c *api.Config) { c.Now = func() time.Time { return now } }, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	push := func() fsm.JobID {
		id := w.Build()
		w.Assign(job(id, 0), "a")
		w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{
			Jobs: []pipeline.Job{{Name: "test", Reuse: &pipeline.Reuse{}}},
		}})
		return job(id, 1)
	}
	run := func(d time.Duration, reuse *fsm.ReuseReport) fsm.JobID {
		id := push()
		w.Assign(id, "a")
		w.Start(id)
		now = now.Add(d)
		w.Finish(id, fsm.Outcome{Status: fsm.Passed, Reuse: reuse})
		return id
	}
	first := run(4*time.Minute, nil)
	run(time.Second, &fsm.ReuseReport{From: &first})
	run(time.Second, &fsm.ReuseReport{From: &first})
	var e api.Explanation
	w.Nodes["a"].Call("GET", "/api/v1/jobs/"+push().String()+"/why", "").Want(200).Decode(&e)
	if e.Estimate.Usual != 4*time.Minute {
		t.Errorf("the job usually takes %s, want 4m", e.Estimate.Usual)
	}
}

// The graph has 2^40 paths from the last job to the first, so estimates must be memoized.
func TestEstimatesOfADeepGraph(t *testing.T) {
	now := time.Now()
	w := newWorld(t, func(c *api.Config) { c.Now = func() time.Time { return now } }, "a")
	jobs, needs := []string{}, ""
	for layer := range 40 {
		left, right := fmt.Sprintf("l%d", layer), fmt.Sprintf("r%d", layer)
		jobs, needs = append(jobs, left+needs, right+needs), ":"+left+" "+right
	}
	earlier := w.Build(jobs...)
	for i := range jobs {
		id := job(earlier, uint32(i+1))
		w.Assign(id, "a")
		w.Start(id)
		now = now.Add(time.Minute)
		w.Finish(id, fsm.Outcome{Status: fsm.Passed})
	}
	var e api.Explanation
	w.Nodes["a"].Call("GET", "/api/v1/jobs/"+job(w.Build(jobs...), uint32(len(jobs))).String()+"/why", "").Want(200).Decode(&e)
	if want := (api.Estimate{Usual: time.Minute, BeginsIn: 39 * time.Minute}); e.Estimate != want {
		t.Errorf("%+v, want %+v", e.Estimate, want)
	}
}
