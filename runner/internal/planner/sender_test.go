package planner

import (
	"context"
	"io/fs"
	"strings"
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
		case p != nil && (p.Jobs[0].When.Manual || !p.Jobs[1].When.Manual || len(p.Warnings) == 0):
			t.Errorf("%s: got %+v", name, p)
		}
	}
}

func TestDoubtHoldsTheJobsThatCanPublish(t *testing.T) {
	const (
		builds      = `steps: [{run: make}]`
		passesToken = `steps: [{run: ./release.sh, env: {GH_TOKEN: "${{ github.token }}"}}]`
		readsSecret = `steps: [{run: make, env: {TOKEN: "${{ secrets.NAME }}"}}]`
	)
	for job, want := range map[string]bool{
		builds:      false,
		passesToken: true,

		"permissions: {contents: read}, " + passesToken: false,
		"permissions: {contents: write}, " + builds:     true,
		"permissions: {id-token: write}, " + builds:     true,
		"steps: [{run: git push --tags}]":               true,

		strings.Replace(readsSecret, "NAME", "npm", 1):        true,
		strings.Replace(readsSecret, "NAME", "MISSING", 1):    false,
		strings.Replace(readsSecret, "NAME", "RESTRICTED", 1): false,

		// The follow-up plan decides on the jobs of a placeholder.
		`needs: test, name: "${{ needs.test.outputs.name }}", ` + builds: true,
	} {
		git := &graphCheckout{}
		git.content = map[string]string{ciPath: "on: push\njobs:\n  test: {runs-on: ubuntu-latest, " + builds + "}\n" +
			"  job: {runs-on: ubuntu-latest, " + job + "}"}
		work := &link.Work{Commit: commit(), StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{
			Run:     jobspec.Run{Doubt: "unknown", DoubtIfDeploys: true},
			Secrets: map[string]bool{"GITHUB_TOKEN": true, "Npm": true, "RESTRICTED": false},
		}}

		o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
		if o.Plan == nil {
			t.Fatalf("%s: got %s %q", job, o.Status, o.Message)
		}

		// A held job may be a test, so the commit cannot pass without it.
		if test, j := o.Plan.Jobs[0], o.Plan.Jobs[1]; test.When.Manual || j.When.Manual != want || j.Blocking != want {
			t.Errorf("%s: manual %t, blocking %t; the test is manual: %t", job, j.When.Manual, j.Blocking, test.When.Manual)
		}

		usesToken := strings.Contains(job, passesToken) || strings.Contains(job, "git push") || o.Plan.Jobs[1].Deferred != nil
		if w := o.Plan.Jobs[1].Workflow; w.Doubted != want || w.IgnoresToken == usesToken {
			t.Errorf("%s: doubted %t, ignores the token %t", job, w.Doubted, w.IgnoresToken)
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

func TestFollowUpPlanHoldsTheJobsThatCanPublish(t *testing.T) {
	for permission, want := range map[string]bool{"read": false, "write": true} {
		git := &graphCheckout{}
		git.content = map[string]string{ciPath: `on: push
jobs:
  test: {runs-on: ubuntu-latest, steps: [{run: make}]}
  job:
    needs: test
    if: needs.test.outputs.skip != 'true'
    runs-on: ubuntu-latest
    permissions: {contents: ` + permission + `}
    steps: [{run: make}]`}
		assignment := &jobspec.Assignment{Run: jobspec.Run{Doubt: "unknown", DoubtIfDeploys: true}}
		work := &link.Work{Commit: commit(), StateVersion: fsm.StateVersion, Workflow: assignment}
		planner := func() *Planner { return New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}) }

		placeholder := planner().planCommit(t.Context()).Plan.Jobs[1]
		work.FollowUp = &pipeline.FollowUp{}
		assignment.Placeholder = placeholder.Workflow
		assignment.State = jobspec.Succeeded

		o := planner().planFollowUp(t.Context())
		if o.Plan == nil {
			t.Fatalf("%s: got %s %q", permission, o.Status, o.Message)
		}
		if j := o.Plan.Jobs[0]; j.Skip != "" || j.Deferred != nil || j.When.Manual != want || j.Blocking != want {
			t.Errorf("%s: got %+v", permission, j)
		}
	}
}
