package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestApproveAndReject(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	id := w.Build()
	plan := fsm.JobID{Build: id}
	w.Assign(plan, "a")
	held := func(name string) pipeline.Job {
		return pipeline.Job{
			Name: name, When: pipeline.When{Manual: true}, Resources: pipeline.Resources{CPU: 1, Memory: 1},
			Steps: []pipeline.Step{{Name: "s"}},
		}
	}
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{held("one"), held("two")}}})

	var j api.Job
	n.Call("GET", "/api/v1/jobs/1.1", "").Want(200).Decode(&j)
	if j.Status != fsm.Held {
		t.Fatalf("job is %+v", j)
	}
	n.Call("POST", "/api/v1/jobs/1.1/approve", "").Want(200).Decode(&j)
	if j.Status != fsm.Queued || j.ApprovedBy == "" {
		t.Errorf("approved job is %+v", j)
	}
	n.Call("POST", "/api/v1/jobs/1.1/approve", "").Want(200) // approving is idempotent
	n.Call("POST", "/api/v1/jobs/1.1/reject", "").WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/jobs/1.2/reject", "").Want(200).Decode(&j)
	if j.Status != fsm.Canceled || j.Cause != fsm.CauseRejected || !strings.Contains(j.Reason, "rejected") {
		t.Errorf("rejected job is %+v", j)
	}
	n.Call("POST", "/api/v1/jobs/1.9/reject", "").WantProblem(404, api.CodeNotFound)
	n.Call("POST", "/api/v1/jobs/x/reject", "").Want(422)
	w.Nodes["b"].Call("POST", "/api/v1/jobs/1.1/approve", "").Want(307)
}

func TestDecideStep(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	id := w.Build()
	plan, job := fsm.JobID{Build: id}, fsm.JobID{Build: id, Seq: 1}
	w.Assign(plan, "a")
	spec := pipeline.Job{Name: "one", Resources: pipeline.Resources{CPU: 1, Memory: 1}, Steps: []pipeline.Step{
		{Name: "test"}, {Name: "de ploy", When: pipeline.When{Manual: true}},
	}}
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{spec}}})
	const deploy = "/api/v1/jobs/1.1/approve?step=de+ploy"
	n.Call("POST", deploy, "").WantProblem(409, api.CodeConflict) // the job is not placed yet
	w.Assign(job, "a")
	w.Nodes["b"].Call("POST", deploy, "").Want(307)
	n.Call("POST", "/api/v1/jobs/1.1/approve?step=test", "").WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/jobs/1.1/approve?step=nosuch", "").WantProblem(404, api.CodeNotFound)
	late := n.Call("POST", deploy+"&attempt=2", "").WantProblem(409, api.CodeConflict)
	if !strings.Contains(late.Body, "another attempt") {
		t.Errorf("decision for another attempt: %s", late.Body)
	}
	var j api.Job
	n.Call("POST", deploy+"&attempt=1", "").Want(200).Decode(&j)
	if d := j.Attempts[0].Decisions; len(d) != 1 || d[0].Step != "de ploy" || !d[0].Approve || d[0].By == "" {
		t.Errorf("decisions are %+v", d)
	}
	n.Call("POST", "/api/v1/jobs/1.1/reject?step=de+ploy", "").WantProblem(409, api.CodeConflict)
	c := newRecordingClient(t, n.Auth.Token(), w.Nodes["b"])
	if _, err := c.DecideStep(t.Context(), job, 2, "de ploy", true); err == nil ||
		!strings.Contains(err.Error(), "another attempt") {
		t.Errorf("client decision for another attempt: %v", err)
	}
	if j, err := c.DecideStep(t.Context(), job, 1, "de ploy", true); err != nil || j.ID != job {
		t.Errorf("repeated client decision: %+v, %v", j, err)
	}
	w.Finish(job, fsm.Outcome{Status: fsm.Passed})
	n.Call("POST", deploy, "").Want(200) // repeating the decision is harmless
	n.Call("POST", "/api/v1/jobs/1.1/reject?step=de+ploy", "").WantProblem(409, api.CodeConflict)
}

// The build page shows the approval command for each job and step until someone decides on it.
func TestBuildPageShowsPendingApprovals(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	plan := fsm.JobID{Build: w.Build()}
	w.Assign(plan, "a")
	one := pipeline.Job{Name: "one", Resources: pipeline.Resources{CPU: 1, Memory: 1}, Steps: []pipeline.Step{
		{Name: "de ploy", When: pipeline.When{Manual: true}}, {Name: "undo", When: pipeline.When{Manual: true}},
	}}
	two := pipeline.Job{
		Name: "two", Resources: one.Resources, Steps: []pipeline.Step{{Name: "x"}}, When: pipeline.When{Manual: true},
	}
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{one, two}}})
	id := job(plan.Build, 1)
	w.Assign(id, "a")
	w.Must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.Ref(id), Waiting: []string{"de ploy", "undo"}}})

	const held = `Awaiting approval. From a terminal, run <code>narwhal approve 1.2</code>`
	const deploy = `Step <strong>de ploy</strong> is awaiting approval. From a terminal, run <code>narwhal approve 1.1 --step &#39;de ploy&#39;</code>`
	const undo = `Step <strong>undo</strong> is awaiting approval. From a terminal, run <code>narwhal approve 1.1 --step undo</code>`
	bothJobs := func() string {
		return n.Call("GET", "/jobs/1.1/log", "").Want(200).Body + n.Call("GET", "/jobs/1.2/log", "").Want(200).Body
	}
	page := bothJobs()
	for _, want := range []string{held, deploy, undo} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
	n.Call("POST", "/api/v1/jobs/1.1/approve?step=de+ploy", "").Want(200)
	n.Call("POST", "/api/v1/jobs/1.2/reject", "").Want(200)
	page = bothJobs()
	if strings.Contains(page, held) || strings.Contains(page, deploy) || !strings.Contains(page, undo) {
		t.Errorf("the page must show only the undecided step:\n%s", page)
	}
}

func TestWhy(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := w.Build("test")
	for _, n := range w.Nodes { // both return the leader's explanation
		var e api.Explanation
		n.Call("GET", "/api/v1/jobs/"+job(id, 1).String()+"/why", "").Want(200).Decode(&e)
		if e.Job != job(id, 1) || e.Status != fsm.Queued || len(e.Reasons) != 1 || e.Reasons[0].Node != "a" {
			t.Errorf("node %s explains %+v", n.ID, e)
		}
	}
	w.Nodes["b"].Call("GET", "/api/v1/jobs/1.9/why", "").WantProblem(404, api.CodeNotFound)
	var all struct{ Jobs []api.Explanation }
	w.Nodes["b"].Call("GET", "/api/v1/jobs/why?jobs=1.1,1.9", "").Want(200).Decode(&all)
	if len(all.Jobs) != 1 || all.Jobs[0].Job != job(id, 1) || len(all.Jobs[0].Reasons) != 1 {
		t.Errorf("explanations of one known and one unknown job: %+v", all.Jobs)
	}
	scoped := token(w, "narrow", fsm.RoleReader, "other/*")
	if resp := w.Nodes["a"].CallWithoutToken("GET", "/api/v1/jobs/why?jobs=1.1", "", scoped...).Want(200); strings.Contains(resp.Body,
		"not enough CPU") {
		t.Errorf("a token without access to the repository got %s", resp.Body)
	}
	w.Nodes["a"].Call("GET", "/api/v1/jobs/why?jobs=one", "").WantProblem(422, api.CodeInvalid)
	w.Nodes["a"].Call("GET", "/api/v1/jobs/why?jobs=1.1"+strings.Repeat(",1.1", api.MaxExplained), "").
		WantProblem(422, api.CodeInvalid)
}
