package web_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestBuildShowsPipelineWarnings(t *testing.T) {
	file, err := pipeline.Read("narwhal.yml", []byte("when: {path: '<b>, x'}\nsteps: [{command: x}]"), pipeline.Options{})
	if err != nil {
		t.Fatal(err)
	}
	plan, err := file.Plan(pipeline.Facts{Event: "push"})
	if err != nil {
		t.Fatal(err)
	}
	packed, err := plan.Pack()
	if err != nil {
		t.Fatal(err)
	}
	for name, outcome := range map[string]fsm.Outcome{
		"plain":  {Status: fsm.Passed, Plan: &plan},
		"packed": {Status: fsm.Passed, Packed: packed, Warnings: plan.Warnings},
	} {
		w := newWorld(t, nil, "a")
		id := w.Build()
		w.Assign(job(id, 0), "a")
		w.Finish(job(id, 0), outcome)
		w.Assign(job(id, 1), "a")
		w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 1})
		w.Must(fsm.Command{AddBuild: &fsm.AddBuild{
			Key: "retry", Commit: fsm.Commit{Repo: "acme/api", SHA: "a"}, RetryOf: id, Failed: true,
		}})
		for _, path := range []string{"/builds/1", "/builds/2"} {
			wantText(t, path, w.Nodes["a"].Call("GET", path+"?job="+path[len("/builds/"):]+".0", "").Want(200).Body,
				[]string{`?tab=overview">1 pipeline warning<`}, nil)
			page := w.Nodes["a"].Call("GET", path+"?tab=overview", "").Want(200).Body
			if !strings.Contains(page, "<code>narwhal.yml:1:14</code> when.path: &#34;&lt;b&gt;, x&#34;") {
				t.Errorf("%s: %s has no escaped warning:\n%s", name, path, page)
			}
			body := w.Nodes["a"].Call("GET", "/api/v1"+path, "").Want(200).Body
			if !strings.Contains(body, `"warnings":[{"file":"narwhal.yml","line":1,"column":14,`) {
				t.Errorf("%s: the API's %s has no warning: %s", name, path, body)
			}
		}
	}
}
