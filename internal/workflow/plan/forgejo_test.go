package plan

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/pipeline"
)

func TestForgejoServiceCommand(t *testing.T) {
	jobs := runnable(t, ci("a: {RUNS, services: {db: {image: redis, cmd: [sh, -c, 'a b']}}}"))
	equal(t, jobs[0].Services[0].Command, []string{"sh", "-c", "a b"})
}

func TestSecretInStepCondition(t *testing.T) {
	refs := programReferences(&workflow.Program{Steps: []workflow.Step{{If: "secrets.KEY != ''"}}})
	equal(t, storedSecrets(refs, nil).names, []string{tokenSecret, "KEY"})
}

func TestForgejoContainerWithoutAnImage(t *testing.T) {
	in, text := ci(), file("push", "a: {container: {options: -u 1000}, "+runs+"}")
	w, errs := workflow.Read(".gitea/workflows/ci.yml", []byte(text))
	if errs != nil {
		t.Fatal(errs)
	}
	jobs, _ := newPlanner(&in, "ci", w.Path).start(w, event.Result{}, maxJobs)
	equal(t, jobs[0].Image, runnable(t, ci("a: {RUNS}"))[0].Image)
	equal(t, jobs[0].Container, &pipeline.Container{User: "1000"})
}

func TestForgejoReleaseIsAlsoCreated(t *testing.T) {
	in := push(files{"ci.yml": file("{release: {types: [created]}}", "a: {if: github.event.action == 'created', "+runs+"}")})
	c := &in.Work.Commit
	c.Forge = string(fsm.KindGitea)
	c.Event = activity.Release
	c.Action = "published"
	c.Ref = "refs/tags/v1"
	c.Activity = &activity.Activity{}

	plan := mustPlan(t, in)
	equal(t, plan.Subscriptions.Match(activity.Release, c.Action, nil, ""), true)
	equal(t, plan.Jobs[0].Skip, "")
	equal(t, plan.Jobs[0].Workflow.Action, "created")
}
