package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/secret"
)

type secretPage struct{ Secrets []api.Secret }

func TestSecrets(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	const value = "swordfish-and-more"
	n.Call("PUT", "/api/v1/secrets/TOKEN?repo=acme/api", `{"value":"`+value+`"}`).Want(204)
	n.Call("PUT", "/api/v1/secrets/TOKEN", `{"value":"of all"}`).Want(204)
	n.Call("PUT", "/api/v1/registries/r.example.org:5000?repo=acme/web", `{"username":"ci","password":"`+value+`"}`).Want(204)

	// Read from a follower.
	var page secretPage
	listed := w.Nodes["b"].Call("GET", "/api/v1/secrets", "").Want(200)
	listed.Into(&page)
	if strings.Contains(listed.Body, value) || len(page.Secrets) != 3 {
		t.Fatalf("secret list %s", listed.Body)
	}
	page = secretPage{}
	n.Call("GET", "/api/v1/secrets?repo=acme/web", "").Want(200).Into(&page)
	if len(page.Secrets) != 2 || page.Secrets[0].Name+page.Secrets[1].Name != "TOKEN" || page.Secrets[1].Registry != "r.example.org:5000" {
		t.Errorf("secrets for acme/web: %+v", page.Secrets)
	}

	stored, ok := w.Nodes["b"].State().Secret("acme/api", "TOKEN")
	if !ok || strings.Contains(string(stored.Sealed), value) {
		t.Fatalf("stored secret %+v", stored)
	}
	if got, err := apitest.Box(t).Open("acme/api", "TOKEN", stored.Sealed); err != nil || got != value {
		t.Errorf("decrypted to %q, error %v", got, err)
	}

	n.Call("DELETE", "/api/v1/secrets/TOKEN?repo=acme/api", "").Want(204)
	n.Call("DELETE", "/api/v1/secrets/TOKEN?repo=acme/api", "").WantProblem(404, api.CodeNotFound)
	n.Call("DELETE", "/api/v1/registries/r.example.org:5000", "").WantProblem(404, api.CodeNotFound)
	n.Call("DELETE", "/api/v1/registries/r.example.org:5000?repo=acme/web", "").Want(204)
	page = secretPage{}
	n.Call("GET", "/api/v1/secrets", "").Want(200).Into(&page)
	if len(page.Secrets) != 1 || page.Secrets[0].Repo != "" {
		t.Errorf("remaining secrets %+v", page.Secrets)
	}
}

func TestInvalidSecretsAreRejected(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	for path, body := range map[string]string{
		"/secrets/1TOKEN":                                  `{"value":"x"}`,
		"/secrets/A-B":                                     `{"value":"x"}`,
		"/secrets/NARWHAL_TOKEN":                           `{"value":"x"}`,
		"/secrets/registry%2Fdocker.io":                    `{"value":"x"}`,
		"/secrets/TOKEN":                                   `{"value":""}`,
		"/secrets/LONG":                                    `{"value":"` + strings.Repeat("x", secret.MaxValue+1) + `"}`,
		"/registries/-r.example.org":                       `{"username":"a","password":"b"}`,
		"/registries/r.example.org%2Fpath":                 `{"username":"a","password":"b"}`,
		"/registries/r.example.org":                        `{"username":"a"}`,
		"/secrets/TOKEN?repo=" + strings.Repeat("x", 1025): `{"value":"x"}`,
	} {
		if a := n.Call("PUT", "/api/v1"+path, body); a.Status/100 != 4 {
			t.Errorf("%s %.40s: status %d", path, body, a.Status)
		}
	}
	if n.Bare("PUT", "/api/v1/secrets/TOKEN", `{"value":"x"}`).Status != 401 {
		t.Error("setting a secret succeeded without a token")
	}
	for range n.State().Secrets() {
		t.Fatal("an invalid secret was stored")
	}
}

func TestApproveAndReject(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	id := w.Build()
	plan := fsm.JobID{Build: id}
	w.Assign(plan, "a")
	held := func(name string) pipeline.Job {
		return pipeline.Job{Name: name, When: pipeline.When{Manual: true}, Resources: pipeline.Resources{CPU: 1, Memory: 1}, Steps: []pipeline.Step{{Name: "s"}}}
	}
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{held("one"), held("two")}}})

	var j api.Job
	n.Call("GET", "/api/v1/jobs/1.1", "").Want(200).Into(&j)
	if j.Status != fsm.Held {
		t.Fatalf("job is %+v", j)
	}
	n.Call("POST", "/api/v1/jobs/1.1/approve", "").Want(200).Into(&j)
	if j.Status != fsm.Queued || j.ApprovedBy == "" {
		t.Errorf("approved job is %+v", j)
	}
	n.Call("POST", "/api/v1/jobs/1.1/approve", "").Want(200) // approving is idempotent
	n.Call("POST", "/api/v1/jobs/1.1/reject", "").WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/jobs/1.2/reject", "").Want(200).Into(&j)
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
	n.Call("POST", deploy+"&attempt=1", "").Want(200).Into(&j)
	if d := j.Attempts[0].Decisions; len(d) != 1 || d[0].Step != "de ploy" || !d[0].Approve || d[0].By == "" {
		t.Errorf("decisions are %+v", d)
	}
	n.Call("POST", "/api/v1/jobs/1.1/reject?step=de+ploy", "").WantProblem(409, api.CodeConflict)
	c := newRecordingClient(t, n.Auth.Token(), w.Nodes["b"])
	if _, err := c.DecideStep(t.Context(), job, 2, "de ploy", true); err == nil || !strings.Contains(err.Error(), "another attempt") {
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
	two := pipeline.Job{Name: "two", Resources: one.Resources, Steps: []pipeline.Step{{Name: "x"}}, When: pipeline.When{Manual: true}}
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{one, two}}})
	id := job(plan.Build, 1)
	w.Assign(id, "a")
	w.Must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.Ref(id), Waiting: []string{"de ploy", "undo"}}})

	const held = `waits for a person: <code>narwhal approve 1.2</code>`
	const deploy, undo = `step de ploy waits for a person: <code>narwhal approve 1.1 --step &#39;de ploy&#39;</code>`, `step undo waits for a person: <code>narwhal approve 1.1 --step undo</code>`
	page := n.Call("GET", "/builds/1", "").Want(200).Body
	for _, want := range []string{held, deploy, undo} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
	n.Call("POST", "/api/v1/jobs/1.1/approve?step=de+ploy", "").Want(200)
	n.Call("POST", "/api/v1/jobs/1.2/reject", "").Want(200)
	page = n.Call("GET", "/builds/1", "").Want(200).Body
	if strings.Contains(page, held) || strings.Contains(page, deploy) || !strings.Contains(page, undo) {
		t.Errorf("the page must show only the undecided step:\n%s", page)
	}
}

func TestInputs(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	with := func(inputs string) string { return strings.TrimSuffix(newBuild, "}") + `,"inputs":` + inputs + `}` }
	var b api.Build
	n.Call("POST", "/api/v1/builds", with(`{"level":"debug"}`)).Want(201).Into(&b)
	if b.Inputs["level"] != "debug" {
		t.Errorf("build is %+v", b)
	}
	var again api.Build
	n.Call("POST", "/api/v1/builds/1/retry", "").Want(201).Into(&again)
	if again.Inputs["level"] != "debug" {
		t.Errorf("retry is %+v", again)
	}
	n.Call("POST", "/api/v1/builds", with(`{"":"x"}`)).WantProblem(422, api.CodeInvalid)
	n.Call("POST", "/api/v1/builds", with(`{"a":"`+strings.Repeat("x", 5000)+`"}`)).WantProblem(422, api.CodeInvalid)
}

// The body of an invalid request can still contain a secret, so errors must not echo it.
func TestErrorsDoNotEchoSecrets(t *testing.T) {
	w := newWorld(t, nil, "a")
	for name, body := range map[string]string{
		"unknown field": `{"valeu":"hunter22"}`, "wrong type": `{"value":["hunter22"]}`, "numeric value": `{"value":"x","password":22222222}`, "broken": `{"value":"hunter22`,
	} {
		for _, path := range []string{"/api/v1/secrets/FOO", "/api/v1/registries/r.example"} {
			if a := w.Nodes["a"].Call("PUT", path, body); a.Status < 400 || strings.Contains(a.Body, "hunter22") || strings.Contains(a.Body, "22222222") {
				t.Errorf("%s to %s: %d %s", name, path, a.Status, a.Body)
			}
		}
	}
}
