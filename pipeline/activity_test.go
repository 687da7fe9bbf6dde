package pipeline

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
)

const activityFile = `
jobs:
  plain: {steps: [{command: x}]}
  pulls: {when: {event: pull_request, label: "!wip"}, steps: [{command: x}]}
  others: {when: [{event: "!push"}, {branch: main}], steps: [{command: x}]}
  base: {steps: [{command: x}]}
  build: {needs: [base], steps: [{command: x}]}
  publish: {needs: [build], when: {event: release}, steps: [{command: x}]}
  preview:
    needs: [base]
    when: [{tag: "*"}, {event: pull_request, action: [synchronize, labeled], label: preview}, {event: issue_comment, comment: "/go**"}]
    steps: [{command: x}]
  clean: {when: {event: pull_request, action: closed, env: {NARWHAL_MERGED: "true"}}, steps: [{command: x}]}
  report: {when: {event: workflow_run, workflow: CI, branch: dev, conclusion: [failure, canceled]}, steps: [{command: x}]}
`

func TestJobsOfActivities(t *testing.T) {
	f, err := Read("narwhal.yml", []byte(activityFile), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if len(f.Warnings) > 0 {
		t.Errorf("a comment is checked like a ref: %v", f.Warnings)
	}
	about := func(subjects ...string) *activity.Activity { return &activity.Activity{Subjects: subjects} }
	after := func(branch, conclusion string) *activity.Activity {
		return &activity.Activity{Subjects: []string{"CI"}, Run: &activity.Run{Branch: branch, Conclusion: conclusion}}
	}
	for _, tt := range []struct {
		facts, action, labels string
		activity              *activity.Activity
		want                  string
	}{
		{"pr=main", "opened", "preview", nil, "plain pulls others base build"},
		{"pr=main", "synchronize", "wip preview", nil, "plain others base build preview"},
		{"pr=main", "labeled", "bug preview", about("preview"), "base preview"},
		{"pr=main", "labeled", "bug preview", about("bug"), ""},
		{"pr=main", "labeled", "bug preview", about(), "base preview"},
		{"pr=main", "edited", "preview", about(), ""},
		{"pr=main", "closed", "", about(), ""},
		{"pr=main", "closed", "", &activity.Activity{Merged: true}, "clean"},
		{"tag=v1 event=release", "published", "", about(), "base build publish"},
		{"tag=v1 event=release", "edited", "", about(), ""},
		{"event=issue_comment", "created", "", about("/go to a/b"), "base preview"},
		{"event=issue_comment", "created", "", about("thanks"), ""},
		{"event=issues", "opened", "", about(), ""},
		{"event=workflow_run", "completed", "", after("dev", activity.Canceled), "report"},
		{"event=workflow_run", "completed", "", after("dev", activity.Success), ""},
		{"event=workflow_run", "completed", "", after("main", activity.Failure), ""},
	} {
		facts := parseFacts(t, tt.facts)
		facts.Action, facts.Labels, facts.Activity = tt.action, strings.Fields(tt.labels), tt.activity
		p, err := f.Plan(facts)
		if got := plannedJobs(p); err != nil || got != tt.want {
			t.Errorf("%s %s %+v: runs %q, %v; want %q", tt.facts, tt.action, tt.activity, got, err, tt.want)
		}
		if a := tt.activity; a != nil && tt.want != "" && !p.Subscriptions.Match(facts.Event, tt.action, a.Subjects, facts.targetBranch()) {
			t.Errorf("%s %s: the file does not subscribe to it: %+v", tt.facts, tt.action, p.Subscriptions)
		}
	}
	if f.subscriptions.Match(activity.IssueComment, "created", []string{"thanks"}, "") {
		t.Error("the file subscribes to every comment")
	}
}

func plannedJobs(p Pipeline) string {
	var names []string
	for _, j := range p.Jobs {
		if j.Skip == "" {
			names = append(names, j.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestEarlierConditionsAskForNoActivity(t *testing.T) {
	for _, when := range []string{"always", "{event: pull_request}", `{event: "!push"}`, `{event: "!release"}`, "{label: a}"} {
		p, err := plan("narwhal.yml", []byte("when: "+when+"\nsteps: [{command: x, when: {event: release}}]"), Options{})
		if err != nil || len(p.Subscriptions) > 0 {
			t.Errorf("when: %s: %v, %+v", when, err, p.Subscriptions)
		}
	}
}

func TestInvalidActivityConditions(t *testing.T) {
	for when, want := range map[string]string{
		"{action: labeled}":                      "no event of this condition has the action labeled",
		"{event: release, action: labeled}":      "no event of this condition has the action labeled",
		"{event: pull_request, action: labled}":  `did you mean "labeled"`,
		"{event: workflow_run}":                  `requires "workflow"`,
		"{event: push, conclusion: success}":     `require "event: workflow_run"`,
		"{event: pull_request, comment: /again}": `requires "event: issue_comment"`,
	} {
		_, err := plan("narwhal.yml", []byte("when: "+when+"\nsteps: [{command: x}]"), Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("when: %s: got %v, want %q", when, err, want)
		}
	}
}

func TestExcludedLabelWaivesAJob(t *testing.T) {
	const check = `{event: pull_request, action: [opened, labeled], label: "!skip"}`
	for when, want := range map[string]bool{
		check:                              true,
		"[" + check + ", {event: push}]":   true,
		"[" + check + ", {label: urgent}]": false,
		"{event: pull_request, action: labeled, label: test}": false,
	} {
		f, err := Read("narwhal.yml", []byte("jobs: {check: {when: "+when+", steps: [{command: x}]}}"), Options{})
		if err != nil {
			t.Fatal(err)
		}

		facts := parseFacts(t, "pr=main")
		facts.Action = activity.Labeled
		facts.Labels = []string{"skip"}
		facts.Activity = &activity.Activity{Subjects: facts.Labels}
		if p, err := f.Plan(facts); err != nil || p.Jobs[0].Waived != want {
			t.Errorf("%s: got %+v, %v", when, p.Jobs, err)
		}
	}
}
