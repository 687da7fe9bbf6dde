package outcomes

// This file has the workflows of the trust model.

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	workflowevent "github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/pipeline"
)

const (
	runsMake       = `runs-on: ubuntu-latest, steps: [{run: make}]`
	readsAll       = `runs-on: ubuntu-latest, steps: [{run: "make ${{ toJSON(secrets) }}"}]`
	pushStatus     = "narwhal/push" // the name of a build's commit status, which a job can have too
	workflowEvents = `on: {push: , pull_request: , merge_group: , schedule: [{cron: "0 * * * *"}],
  workflow_dispatch: {inputs: {version: {}}}}` + "\n"
)

// workflowCatalog has the workflows that a commit can have, without their events. Their names are also values of
// action.Wants and trustScenario.Main.
var workflowCatalog = map[string]string{
	"w-deploy": `concurrency: production
jobs:
  build: {` + runsMake + `}
  deploy: {needs: build, if: "always() && needs.build.result == 'success'", environment: production, ` + readsAll + `}`,
	"w-release": `jobs:
  release: {concurrency: production, runs-on: ubuntu-latest, steps: [{run: "${{ secrets.release_key }} ${{ secrets.GROUP_KEY }}"}]}`,
	"w-review": `jobs: {review: {if: "github.event_name == 'pull_request'", ` + runsMake + `}}`,
	"w-sign": `jobs:
  windows: {runs-on: windows-latest, steps: [{run: make}]}
  notarize: {needs: windows, ` + runsMake + `}
  sign: {needs: notarize, environment: signing, ` + runsMake + `}`,

	"w-all": `jobs:
  all: {name: "${{ github.event_name == 'push' && 'all' || '` + pushStatus + `' }}", if: always(), ` + readsAll + `}`,
	"w-identity": `jobs: {call: {permissions: {id-token: write}, uses: ./.github/workflows/called.yml}}`,
	"w-inherit":  `jobs: {call: {uses: ./.github/workflows/called.yml, secrets: inherit}}`,
	"w-service": `jobs:
  test: {services: {db: {image: db, env: {A: "${{ secrets.RELEASE_KEY }}", B: "${{ secrets.PLUGIN_KEY }}"}}}, ` + runsMake + `}`,
	"w-docker": `jobs: {test: {container: {image: debian, volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}, ` + runsMake + `}}`,
	"w-cli":    `jobs: {test: {runs-on: ubuntu-latest, steps: [{run: docker run app}]}}`,
	"w-image": `jobs:
  build: {` + runsMake + `}
  image: {needs: build, if: "needs.build.result == 'success'", runs-on: ubuntu-latest, steps: [{uses: ./image}]}`,
	"w-cancel": "concurrency: {group: Production, cancel-in-progress: true}\njobs: {test: {" + runsMake + "}}",
	"w-queue":  `jobs: {test: {concurrency: PRODUCTION, ` + runsMake + `}}`,
}

const calledWorkflow = `on: workflow_call
jobs:
  all: {` + readsAll + `}
  deploy: {needs: all, if: "needs.all.result == 'success'", environment: production, ` + readsAll + `}`

var (
	allWorkflows   = slices.Sorted(maps.Keys(workflowCatalog))
	ownerWorkflows = strings.Fields("w-deploy w-release w-review w-sign w-all w-inherit w-cli w-image")
)

// trustFiles returns the files of a commit with the given jobs and workflows, by path.
func trustFiles(wants []string) map[string]string {
	files := make(map[string]string)
	var jobs []string
	for _, name := range wants {
		if text, ok := workflowCatalog[name]; ok {
			files[".github/workflows/"+name+".yml"] = workflowEvents + text
		} else if name == activityWorkflow {
			files[".github/workflows/"+name+".yml"] = activityWorkflowText
		} else {
			jobs = append(jobs, name)
		}
	}
	if slices.Contains(wants, "w-inherit") || slices.Contains(wants, "w-identity") {
		files[".github/workflows/called.yml"] = calledWorkflow
	}
	if slices.Contains(wants, "w-image") || slices.Contains(wants, "image") {
		files["image/Dockerfile"] = "FROM registry.example/private:1"
	}
	files["narwhal.yml"] = trustPipeline(jobs)
	return files
}

// addWorkflows turns workflows on, and replaces most jobs of the commits with some. More of the actions are pushes,
// because the workflows of two levels meet only in their groups.
func (g *generator) addWorkflows(s *trustScenario) {
	s.Workflows, s.Main = true, append(g.subset(s.Main, 0.3), g.subset(ownerWorkflows, 0.5)...)
	for i := range s.Events {
		a := &s.Events[i]
		if a.Name != owner && a.Name != newcomer && g.chance(0.2) {
			a.Do = pick(g, doPush, doPullRequest, doMergeGroup)
			a.Before = a.Before || a.Do == doMergeGroup && g.chance(0.3)
		}
		a.Queue = a.Ref != "" && g.chance(0.3)
		if a.Name != owner {
			a.Wants = append(g.subset(a.Wants, 0.2), g.subset(allWorkflows, 0.3)...)
		}
		if a.Name == developer && g.chance(0.2) {
			a.Do = pick(g, apiRoute("POST /builds"), apiRoute("POST /push"), "POST /run", apiRoute("POST /schedules/{id}/run"))
		}
		if isRoute(a.Do) && g.chance(0.6) {
			a.Workflow = pick(g, ownerWorkflows...) + ".yml"
		}
	}
}

// enqueue puts an actor's pull request into GitHub's merge queue, which needs write access. That actor is responsible
// for the commit, also if it has a fork's code. The webhook for the push of the queue's branch comes first or last.
func (w *world) enqueue(a *action) {
	if w.scenario.Forge != "" || a.Name.level(appRepo) != levelRepository {
		return
	}
	branch, base := queueRef(pullNumber(a.Name), 0), w.mainHead(appRepo)
	head := w.pushedCommit(a, base, a.Wants)
	w.git.heads[branch] = head
	both := []delivery{w.pushWebhook(branch, cloneURL(appRepo), nil, head), {"github", "merge_group", appRepo, object{
		"action": "checks_requested", "repository": repoObject(appRepo, cloneURL(appRepo)),
		"merge_group": object{"head_ref": branch.name, "head_sha": head.sha, "base_ref": mainRef, "base_sha": base.sha},
	}}}
	if a.Other {
		slices.Reverse(both)
	}
	for _, d := range both {
		w.deliver(d)
	}

	if a.Claim { // the actor takes the pull request out again
		w.deliver(delivery{"github", "merge_group", appRepo, object{
			"action": "destroyed", "reason": "dequeued", "repository": repoObject(appRepo, cloneURL(appRepo)),
			"merge_group": object{"head_ref": branch.name, "head_sha": head.sha},
		}})
	}
}

// dispatchable describes the workflows among the files of a commit that a request can start.
func dispatchable(files map[string]string) (all []api.Workflow) {
	for _, name := range allWorkflows {
		if _, ok := files[".github/workflows/"+name+".yml"]; ok {
			inputs := []pipeline.Input{{Name: "version", Type: "string"}}
			all = append(all, api.Workflow{File: name + ".yml", Dispatch: true, Inputs: inputs})
		}
	}
	return all
}

// workflowOrigins lists the ways in which a build can start a workflow. Each must occur in some scenario.
var workflowOrigins = []string{
	"a workflow for push", "a workflow for pull_request", "a workflow for schedule", "a workflow for workflow_dispatch",
	"a workflow for merge_group", "an uploaded workflow for pull_request", "an uploaded workflow for workflow_dispatch",
}

func workflowOrigin(c fsm.Commit) string {
	if c.Bundle != "" {
		return "an uploaded workflow for " + workflowevent.Name(c)
	}
	return "a workflow for " + workflowevent.Name(c)
}

var groupHolder = regexp.MustCompile(`in use by .* of build (\d+)`)

// checkWorkflowJob checks that a job is valid, and that no lower level delays it with a concurrency group.
func (w *world) checkWorkflowJob(j *fsm.Job) {
	if j.Spec == nil || j.Spec.Workflow == nil {
		return
	}
	if j.Spec.Workflow.Failure != "" {
		panic(j.Spec.Workflow.Failure)
	}
	b, _ := w.state.Build(j.ID.Build)
	w.seen[j.Spec.Pipeline], w.seen[workflowOrigin(b.Commit)] = true, true
	if m := groupHolder.FindStringSubmatch(w.state.WorkflowWait(j)); m != nil && j.Status == fsm.Queued {
		id, _ := strconv.Atoi(m[1])
		t := w.builds[j.ID.Build].target
		t.name = "the wait of job " + j.ID.String()
		w.seen[groupWait] = true
		w.reach(t, mark{by: w.builds[fsm.BuildID(id)].author, via: viaGroup})
	}
}

const groupWait = "a wait for a workflow's group"
