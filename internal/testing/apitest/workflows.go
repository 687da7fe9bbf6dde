package apitest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// WorkflowBuild adds a push to main of acme/api, and plans it with jobs from WorkflowJob. change, unless it is nil,
// can alter the command. Later builds can also be for events of issues.
func (w *World) WorkflowBuild(change func(*fsm.AddBuild), jobs ...pipeline.Job) fsm.BuildID {
	w.T.Helper()
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{
		By: "admin", Set: []fsm.SettingValue{{Name: "workflows", Value: "true"}},
	}})

	add := &fsm.AddBuild{Key: fmt.Sprint("k", w.Index), Commit: fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.org/acme/api.git", SHA: SHA, Ref: "refs/heads/main",
		Event: fsm.EventPush, Message: "Fix a typo",
	}}
	if change != nil {
		change(add)
	}
	id := w.Must(fsm.Command{AddBuild: add}).Build

	b, _ := w.Nodes[w.Order[0]].State().Build(id)
	for _, j := range jobs {
		index := slices.IndexFunc(jobs, func(first pipeline.Job) bool { return first.Pipeline == j.Pipeline })
		run := b.Numbering.Identify(uint64(id), index, j.Workflow.File)
		j.Workflow.RunID = run.ID
		j.Workflow.RunNumber = run.Number
	}

	plan := &pipeline.Pipeline{Jobs: jobs, Subscriptions: activity.Subscriptions{{Event: activity.Issues}}}
	w.Assign(Job(id, 0), w.Order[0])
	w.Finish(Job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: plan})
	return id
}

// WorkflowJob returns a job for WorkflowBuild. For the name "ci/test", its file is .github/workflows/ci.yml, and its
// workflow is named CI.
func WorkflowJob(name, runName string) pipeline.Job {
	file, key, _ := strings.Cut(name, "/")
	return pipeline.Job{
		Name: name, Pipeline: file, Image: "alpine", Resources: pipeline.Resources{CPU: 100, Memory: 1 << 20},
		Steps: []pipeline.Step{{Name: "step"}},
		Workflow: &jobspec.Spec{
			File: ".github/workflows/" + file + ".yml", Workflow: strings.ToUpper(file), Key: key, Title: key,
			RunName: runName, RunsIf: jobspec.Succeeded,
		},
	}
}

// Run runs the jobs of a build in order, beginning with the first after the plan job. An empty status leaves a job out.
func (w *World) Run(id fsm.BuildID, statuses ...fsm.Status) {
	w.T.Helper()
	for i, status := range statuses {
		if status == "" {
			continue
		}

		o := fsm.Outcome{Status: status}
		if status == fsm.Failed {
			o.Cause, o.Message = fsm.CauseFailure, "step failed"
		}
		w.Assign(Job(id, uint32(i+1)), w.Order[0])
		w.Start(Job(id, uint32(i+1)))
		w.Finish(Job(id, uint32(i+1)), o)
	}
}
