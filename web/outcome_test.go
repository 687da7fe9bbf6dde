package web_test

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// TestFailureStaysVisible follows a failure that a held job and a later build without work could hide.
func TestFailureStaysVisible(t *testing.T) {
	w, admin := adminOnFollower(t)
	run := func(id fsm.BuildID, o fsm.Outcome, jobs ...pipeline.Job) {
		w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint(id), Commit: fsm.Commit{
			Repo: "acme/api", SHA: apitest.SHA, Ref: "refs/heads/main", Event: fsm.EventManual,
		}}})
		for seq, o := range []fsm.Outcome{{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}}, o} {
			w.Assign(apitest.Job(id, uint32(seq)), w.Order[0])
			w.Finish(apitest.Job(id, uint32(seq)), o)
		}
	}
	run(1, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure},
		pipeline.Job{Name: "test"}, pipeline.Job{Name: "deploy", When: pipeline.When{Manual: true}})
	run(2, fsm.Outcome{Status: fsm.Passed, Steps: []fsm.StepResult{{Name: "unit", Status: fsm.Skipped}}},
		pipeline.Job{Name: "test", Steps: []pipeline.Step{{Name: "unit", Skip: "it requires a push"}}},
		pipeline.Job{Name: "deploy", Skip: "it requires a tag"})
	first, second := `href="/builds/1"`, `href="/builds/2"`
	for path, text := range map[string]struct{ want, unwanted []string }{
		"/?status=failed":            {[]string{first, "awaiting approval", "failed so far"}, []string{second}},
		"/?status=running":           {[]string{first}, []string{second}},
		"/?status=awaiting_approval": {[]string{first}, []string{second}},
		"/?status=skipped":           {[]string{second, `class="state skipped"`}, []string{first}},
		"/?status=passed":            {nil, []string{first, second}},
		"/builds/2":                  {[]string{"Nothing ran", "it requires a push", "it requires a tag"}, nil},
		"/repos":                     {[]string{"failed</span> #1", "0%"}, []string{second}},
		"/repos/acme/api":            {[]string{"failed</span> #1", "0% passed"}, []string{"</span> #2"}},
		"/badges/acme/api.svg":       {[]string{"narwhal: failed"}, nil},
		"/cc.xml":                    {[]string{`activity="Sleeping" lastBuildStatus="Failure"`}, nil},
		"/api/v1/builds/2":           {[]string{`"outcome":"skipped"`, `"result":"skipped"`}, nil},
	} {
		wantText(t, path, admin.get(path).Want(200).Body, text.want, text.unwanted)
	}
}
