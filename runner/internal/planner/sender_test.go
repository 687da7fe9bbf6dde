package planner

import (
	"context"
	"fmt"
	"io/fs"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestDoubtAboutTheSender(t *testing.T) {
	tests, deploys := pipeline.Job{Name: "test"}, pipeline.Job{Name: "deploy", Environment: "production"}
	skipped := deploys
	skipped.Skip = "the condition is false"

	for i, c := range []struct {
		run     jobspec.Run
		job     pipeline.Job
		refused bool
	}{
		{jobspec.Run{}, deploys, false},
		{jobspec.Run{Doubt: "unknown"}, tests, true},
		{jobspec.Run{Doubt: "unknown"}, skipped, false},
		{jobspec.Run{Doubt: "unknown", DoubtIfDeploys: true}, tests, false},
		{jobspec.Run{Doubt: "unknown", DoubtIfDeploys: true}, deploys, false},
		{jobspec.Run{Doubt: "unknown", DoubtedAuthor: "ci[bot]"}, deploys, false},
		{jobspec.Run{Doubt: "unknown", DoubtedAuthor: "author"}, deploys, true},
	} {
		work := &link.Work{StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{Run: c.run}}
		p := New(Config{Checkout: &fakeCheckout{}}, Job{Work: work})
		if err := p.checkSender(t.Context(), &pipeline.Pipeline{Jobs: []pipeline.Job{c.job}}); (err != nil) != c.refused {
			t.Errorf("case %d: got %v", i, err)
		}
	}
}

// graphCheckout has the parents of commits.
type graphCheckout struct {
	mergingCheckout
	parents map[string][]string
}

func (g *graphCheckout) CommitObject(_ context.Context, c fsm.Commit) (string, error) {
	parents, ok := g.parents[c.SHA]
	if !ok {
		return "", fs.ErrNotExist
	}

	object := "tree abc\n"
	for _, sha := range parents {
		object += "parent " + sha + "\n"
	}
	return object + "\nparent of nothing\n", nil
}

func TestPolledCommitOfAJobHidesNoOtherCommit(t *testing.T) {
	c := commit()
	c.Before = "polled"

	for name, tt := range map[string]struct {
		parents map[string][]string
		starts  bool
	}{
		"after the last poll":     {map[string][]string{c.SHA: {"polled"}}, false},
		"two commits of jobs":     {map[string][]string{c.SHA: {"job"}, "job": {"built"}}, false},
		"rebased on another push": {map[string][]string{c.SHA: {"job"}, "job": {"person"}}, true},
		"merged with one":         {map[string][]string{c.SHA: {"polled", "person"}}, true},
		"an unreadable parent":    {map[string][]string{c.SHA: {"job"}}, true},
	} {
		git := &graphCheckout{parents: tt.parents}
		git.content = map[string]string{ciPath: workflowWith("push", "test")}
		run := jobspec.Run{SentByApp: true, JobCommits: []string{"job", c.SHA}, JobBase: "built"}
		work := &link.Work{Commit: c, StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{Run: run}}

		o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
		if o.Plan == nil || (len(o.Plan.Jobs) > 0) != tt.starts || o.SentByJob == tt.starts {
			t.Errorf("%s: got %s %q, sent by a job: %t", name, o.Status, o.Message, o.SentByJob)
		}
	}
}

func TestPushThatAScriptMayHaveCaused(t *testing.T) {
	const workflow = `on: push
jobs:
  test: {runs-on: ubuntu-latest, steps: [{run: make}]}
  deploy: {runs-on: ubuntu-latest, environment: production, steps: [{run: make}]}`

	c := commit()
	c.Previous = "previous"

	for name, tt := range map[string]struct {
		repeats bool
		parent  string
		refused bool
	}{
		"the first":         {parent: "previous"},
		"a repetition":      {repeats: true, parent: "previous", refused: true},
		"an amended commit": {repeats: true, parent: "older"},
	} {
		git := &graphCheckout{parents: map[string][]string{c.SHA: {tt.parent}}}
		git.content = map[string]string{ciPath: workflow}
		run := jobspec.Run{Doubt: "unknown", DoubtIfDeploys: true, Repeats: tt.repeats}
		work := &link.Work{Commit: c, StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{Run: run}}

		o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
		switch p := o.Plan; {
		case (p == nil) != tt.refused:
			t.Errorf("%s: got %s %q", name, o.Status, o.Message)
		case p != nil && (!p.Jobs[0].Doubted || !p.Jobs[1].Doubted || len(p.Warnings) == 0):
			t.Errorf("%s: got %+v", name, p)
		}
	}
}

func TestPlanSaysWhetherAJobUsesTheStoredToken(t *testing.T) {
	const passes = `[{run: ./release.sh, env: {GH_TOKEN: "${{ %s }}"}}]`

	for steps, uses := range map[string]bool{
		"[{run: make}]":            false,
		"[{run: git push --tags}]": true,

		fmt.Sprintf(passes, "secrets.OTHER"):           false,
		fmt.Sprintf(passes, "github.token"):            true,
		fmt.Sprintf(passes, "github['token']"):         true,
		fmt.Sprintf(passes, "secrets['GITHUB_TOKEN']"): true,
	} {
		git := &graphCheckout{}
		git.content = map[string]string{ciPath: "on: push\njobs:\n  job: {runs-on: ubuntu-latest, steps: " + steps + "}"}
		work := &link.Work{Commit: commit(), StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{
			Secrets: map[string]bool{"GITHUB_TOKEN": true},
		}}

		o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
		if o.Plan == nil {
			t.Fatalf("%s: got %s %q", steps, o.Status, o.Message)
		}
		if j := o.Plan.Jobs[0]; j.Doubted || j.Workflow.IgnoresToken == uses {
			t.Errorf("%s: doubted %t, ignores the token %t", steps, j.Doubted, j.Workflow.IgnoresToken)
		}
	}
}

func TestDoubtHoldsTheJobThatMayHaveCausedTheEvent(t *testing.T) {
	const script = "{runs-on: ubuntu-latest, steps: [{run: ./script.sh}]}"
	git := &graphCheckout{}
	git.content = map[string]string{ciPath: "on: push\njobs:\n  test: " + script + "\n  tag: " + script}
	work := &link.Work{Commit: commit(), StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{
		Run: jobspec.Run{Doubt: "unknown", DoubtIfDeploys: true, DoubtedJobs: []string{ciPath + "#tag"}},
	}}

	o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
	if o.Plan == nil || o.Plan.Jobs[0].When.Manual || !o.Plan.Jobs[1].When.Manual || !o.Plan.Jobs[1].Blocking {
		t.Errorf("got %s %q, %+v", o.Status, o.Message, o.Plan)
	}
}

func TestFollowUpPlanHoldsTheJobThatMayHaveCausedTheEvent(t *testing.T) {
	for cause, want := range map[string]bool{"#test": false, "#job": true} {
		git := &graphCheckout{}
		git.content = map[string]string{ciPath: `on: push
jobs:
  test: {runs-on: ubuntu-latest, steps: [{run: make}]}
  job:
    needs: test
    if: needs.test.outputs.skip != 'true'
    runs-on: ubuntu-latest
    steps: [{run: make}]`}
		assignment := &jobspec.Assignment{Run: jobspec.Run{Doubt: "unknown", DoubtIfDeploys: true, DoubtedJobs: []string{ciPath + cause}}}
		work := &link.Work{Commit: commit(), StateVersion: fsm.StateVersion, Workflow: assignment}
		planner := func() *Planner { return New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}) }

		placeholder := planner().planCommit(t.Context()).Plan.Jobs[1]
		work.FollowUp = &pipeline.FollowUp{}
		assignment.Placeholder = placeholder.Workflow
		assignment.State = jobspec.Succeeded

		o := planner().planFollowUp(t.Context())
		if o.Plan == nil {
			t.Fatalf("%s: got %s %q", cause, o.Status, o.Message)
		}
		if j := o.Plan.Jobs[0]; j.Skip != "" || j.Deferred != nil || !j.Doubted || j.When.Manual != want || j.Blocking != want {
			t.Errorf("%s: got %+v", cause, j)
		}
	}
}
