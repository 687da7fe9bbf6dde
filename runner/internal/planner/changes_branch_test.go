package planner

import (
	"context"
	"strings"
	"testing"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// branchCheckout has a branch that has left main between the commits "older" and "newer". Only api differs from "newer".
type branchCheckout struct {
	mergingCheckout
	own []string // nil if the branch has no commits
}

func (b *branchCheckout) Changed(_ context.Context, c fsm.Commit) (paths []string, known bool, err error) {
	if c.Event == fsm.EventPullRequest {
		return b.own, b.own != nil, nil
	}
	return map[string][]string{"newer": {"api/x"}, "previous": {"web/x"}, "reverted": {"api/x"}}[c.Before], true, nil
}

func (*branchCheckout) History(context.Context, fsm.Commit) (*fsm.CommitHistory, error) {
	return &fsm.CommitHistory{}, nil
}

func (b *branchCheckout) IsAncestor(_ context.Context, c fsm.Commit, head string) (bool, error) {
	return c.SHA == "older" || b.own == nil && head == "newer", nil
}

func TestBranchDeploysOnlyItsOwnChanges(t *testing.T) {
	const (
		ownFile = `jobs:
  test: {when: {path: "api/**"}, steps: [{command: x}]}
  stage: {needs: [test], environment: staging, steps: [{command: x}]}
  ship: {needs: [stage], environment: production, steps: [{command: x}]}`
		workflowFile = `on: {push: {paths: ["api/**"]}}
jobs:
  test: {runs-on: ubuntu-latest, steps: [{run: x}]}
  stage: {needs: [test], environment: staging, runs-on: ubuntu-latest, steps: [{run: x}]}
  ship: {needs: [stage], environment: production, runs-on: ubuntu-latest, steps: [{run: x}]}`
	)

	web := []string{"web/x"}
	for name, tt := range map[string]struct {
		own                 []string
		before, repair      string
		failed              bool
		staging, production string // the commits that main has deployed
		skipped             string
	}{
		"main is red":              {own: web, failed: true, staging: "newer", production: "newer", skipped: "stage ship"},
		"main was red":             {own: web, repair: "newer", staging: "newer", production: "newer", skipped: "stage ship"},
		"no commits":               {staging: "newer", production: "older", skipped: "stage"},
		"a later push":             {own: web, before: "previous", failed: true, staging: "newer", production: "newer", skipped: "stage ship"},
		"its own change":           {own: []string{"api/x"}, failed: true, staging: "newer", production: "newer"},
		"a reverted change":        {own: web, before: "reverted", staging: "newer", production: "newer"},
		"main has deployed less":   {own: web, failed: true, staging: "older", production: "older"},
		"only releases are served": {own: web, failed: true, staging: "newer"},
	} {
		for prefix, files := range map[string]map[string]string{"": {"narwhal.yml": ownFile}, "ci/": {ciPath: workflowFile}} {
			work := &link.Work{
				Commit: commit(), DefaultBranch: "main", BaseBranch: "main", BaseRepair: tt.repair, BaseHead: "newer",
				Environments: true, StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{},
				BaseDeployed: map[string]string{"staging\n" + prefix + "stage": tt.staging},
				Pending:      map[string]pipeline.Changes{prefix + "test": {Rerun: tt.failed}},
			}
			work.Commit.Ref = "refs/heads/hotfix"
			work.Commit.Before = tt.before
			if tt.production != "" {
				work.BaseDeployed["production\n"+prefix+"ship"] = tt.production
			}

			o := planBranch(t, work, files, tt.own)
			var skipped []string
			for _, j := range o.Plan.Jobs {
				if j.Skip != "" {
					skipped = append(skipped, strings.TrimPrefix(j.Name, prefix))
				}
			}
			if got := strings.Join(skipped, " "); got != tt.skipped || len(o.Plan.Jobs) != 3 {
				t.Errorf("%s: of %q, %q are skipped, want %q", name, describe(o), got, tt.skipped)
			}
		}
	}
}

func TestBranchDeploysOnlyTheStepsOfItsOwnChanges(t *testing.T) {
	const file = `jobs:
  ship:
    environment: production
    steps: [{command: x, when: {path: "api/**"}}, {command: x, when: {path: "web/**"}}]`

	work := &link.Work{
		Commit: commit(), DefaultBranch: "main", BaseBranch: "main", BaseRepair: "newer", Environments: true,
		StateVersion: fsm.StateVersion, BaseDeployed: map[string]string{"production\nship": "newer"},
	}
	work.Commit.Ref = "refs/heads/hotfix"
	work.Commit.Before = ""

	steps := planBranch(t, work, map[string]string{"narwhal.yml": file}, []string{"web/x"}).Plan.Jobs[0].Steps
	if steps[0].Skip == "" || steps[1].Skip != "" {
		t.Errorf("the steps are skipped with %q and %q, want only the first", steps[0].Skip, steps[1].Skip)
	}
}

func TestJobsForInheritedChangesAreMarked(t *testing.T) {
	const file = `jobs:
  api: {when: {path: "api/**"}, steps: [{command: x}]}
  ship: {needs: [api], steps: [{command: x}]}
  web: {when: {path: "web/**"}, steps: [{command: x}]}
  both: {steps: [{command: x, when: {path: "api/**"}}, {command: x, when: {path: "web/**"}}]}
  lint: {steps: [{command: x}]}`

	for want, own := range map[string][]string{"api ship both": {"web/x"}, "api ship web both": nil} {
		work := &link.Work{
			Commit: commit(), DefaultBranch: "main", BaseBranch: "main", BaseRepair: "newer", StateVersion: fsm.StateVersion,
		}
		work.Commit.Ref = "refs/heads/hotfix"
		work.Commit.Before = ""

		var marked []string
		for _, j := range planBranch(t, work, map[string]string{"narwhal.yml": file}, own).Plan.Jobs {
			if j.Inherited {
				marked = append(marked, j.Name)
			}
		}
		if got := strings.Join(marked, " "); got != want {
			t.Errorf("with the changes %q, %q are marked, want %q", own, got, want)
		}
	}
}

var _ mergeBaseFinder = (*checkout.Mirrors)(nil)

// forkedCheckout is a branchCheckout whose merge base has another pipeline file.
type forkedCheckout struct {
	branchCheckout
	base string
}

func (*forkedCheckout) MergeBase(context.Context, fsm.Commit, string) (string, error) {
	return "older", nil
}

func (f *forkedCheckout) ReadFile(ctx context.Context, c fsm.Commit, path string) ([]byte, error) {
	if c.SHA == "older" && path == "narwhal.yml" {
		return []byte(f.base), nil
	}
	return f.branchCheckout.ReadFile(ctx, c, path)
}

func TestJobsThatOnlyTheBranchHasAreNotInherited(t *testing.T) {
	const (
		lint     = "jobs:\n  lint: {steps: [{command: x}]}\n"
		test     = "  test: {when: {path: api/**}, steps: [{command: x}]}\n"
		oldName  = "  check: {when: {path: api/**}, steps: [{command: x}]}\n"
		excluded = "  test: {when: {branch: hotfix, path: api/**}, steps: [{command: x}]}\n"
		report   = "  report: {needs: [test], steps: [{command: x}]}\n"
		ship     = "  ship: {needs: [test], environment: staging, steps: [{command: x}]}\n"
	)

	for name, tt := range map[string]struct {
		base, head string
		moves      bool // the branch also changes a workflow
		want       string
	}{
		"excluded from main":         {base: excluded + report, head: excluded + report},
		"added by the branch":        {head: test},
		"a deployment that needs it": {base: excluded + ship, head: excluded + ship, want: "ship"},
		"renamed or removed on main": {base: test, head: test, want: "test"},
		"renamed by the branch":      {base: oldName, head: test, want: "test"},
		"moved from a workflow":      {head: test, moves: true, want: "test"},
	} {
		for before, pending := range map[string]map[string]pipeline.Changes{
			"":         {"": {All: true}, "lint": {}},
			"previous": {"": {All: true}, "lint": {}, "test": {All: true, Rerun: true}},
		} {
			work := &link.Work{
				Commit: commit(), DefaultBranch: "main", BaseBranch: "main", Environments: true, StateVersion: fsm.StateVersion,
				Pending: pending,
			}
			work.Commit.Ref = "refs/heads/hotfix"
			work.Commit.Before = before

			git := &forkedCheckout{base: lint + tt.base}
			git.content = map[string]string{"narwhal.yml": lint + tt.head}
			git.own = []string{"web/x", "narwhal.yml"}
			if tt.moves {
				git.own = append(git.own, ciPath)
			}

			o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
			if o.Plan == nil {
				t.Fatal(o.Message)
			}

			var marked []string
			for _, j := range o.Plan.Jobs {
				if j.Inherited || j.Skip != "" {
					marked = append(marked, j.Name)
				}
			}
			if got := strings.Join(marked, " "); got != tt.want {
				t.Errorf("%s, after %q: %q are marked or skipped, want %q", name, before, got, tt.want)
			}
		}
	}
}

func planBranch(t *testing.T, work *link.Work, files map[string]string, own []string) fsm.Outcome {
	t.Helper()
	git := &branchCheckout{mergingCheckout{fakeCheckout: fakeCheckout{content: files}}, own}
	o := New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
	if o.Plan == nil {
		t.Fatal(o.Message)
	}
	return o
}
