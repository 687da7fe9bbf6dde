package planner

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// treeCheckout is a repository with named commits. Like checkout.Mirrors, it finds no merge base for a commit of main.
type treeCheckout struct {
	mergingCheckout
	trees     map[string]map[string]string
	ancestors map[string][]string // oldest first, ending with the commit itself
	main      string
}

func newGraph(files map[string]string) *treeCheckout {
	g := &treeCheckout{trees: map[string]map[string]string{}, ancestors: map[string][]string{}, main: "1"}
	g.add("1", files)
	return g
}

// add adds a commit with the files of its first parent, and the given changes.
func (g *treeCheckout) add(name string, changes map[string]string, parents ...string) {
	g.trees[name] = make(map[string]string)
	for _, parent := range slices.Backward(parents) {
		maps.Copy(g.trees[name], g.trees[parent])
		g.ancestors[name] = slices.Concat(g.ancestors[parent], g.ancestors[name])
	}

	maps.Copy(g.trees[name], changes)
	g.ancestors[name] = append(g.ancestors[name], name)
}

func (g *treeCheckout) commonAncestor(a, b string) string {
	for _, name := range slices.Backward(g.ancestors[b]) {
		if name == a {
			break
		}
		if slices.Contains(g.ancestors[a], name) {
			return name
		}
	}
	return ""
}

func (g *treeCheckout) MergeBase(_ context.Context, c fsm.Commit, _ string) (string, error) {
	return g.commonAncestor(c.SHA, g.main), nil
}

func (g *treeCheckout) IsAncestor(_ context.Context, c fsm.Commit, head string) (bool, error) {
	return slices.Contains(g.ancestors[head], c.SHA), nil
}

func (*treeCheckout) History(context.Context, fsm.Commit) (*fsm.CommitHistory, error) {
	return &fsm.CommitHistory{}, nil
}

func (g *treeCheckout) Changed(_ context.Context, c fsm.Commit) (paths []string, known bool, err error) {
	if c.Event == fsm.EventPullRequest {
		c.Before = g.commonAncestor(c.SHA, cmp.Or(c.Before, g.main))
	}

	old, known := g.trees[c.Before]
	for path, text := range g.trees[c.SHA] {
		if known && text != old[path] {
			paths = append(paths, path)
		}
	}
	return paths, known, nil
}

func (g *treeCheckout) ReadFile(ctx context.Context, c fsm.Commit, path string) ([]byte, error) {
	return (&fakeCheckout{content: g.trees[c.SHA]}).ReadFile(ctx, c, path)
}

func (g *treeCheckout) ReadDir(ctx context.Context, c fsm.Commit, dir string) (map[string]fs.FileMode, error) {
	return (&mergingCheckout{fakeCheckout: fakeCheckout{content: g.trees[c.SHA]}}).ReadDir(ctx, c, dir)
}

// push returns the work for a push to the branch "side".
func (g *treeCheckout) push(before, sha string) *link.Work {
	work := &link.Work{
		Commit: commit(), DefaultBranch: "main", BaseHead: g.main, Environments: true, StateVersion: fsm.StateVersion,
		Workflow: &jobspec.Assignment{},
	}
	work.Commit.Ref = "refs/heads/side"
	work.Commit.Before = before
	work.Commit.SHA = sha
	return work
}

// decision returns whether the last job of a plan "runs", is "skipped", or is "inherited".
func (g *treeCheckout) decision(t *testing.T, work *link.Work) string {
	t.Helper()
	o := New(Config{Checkout: g}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
	if o.Plan == nil {
		t.Fatal(o.Message)
	}

	switch jobs := o.Plan.Jobs; {
	case len(jobs) == 0 || jobs[len(jobs)-1].Skip != "":
		return "skipped"
	case jobs[len(jobs)-1].Inherited:
		return "inherited"
	}
	return "runs"
}

// newServiceGraph has three versions of api on main, and the commits of a branch.
func newServiceGraph(files map[string]string) *treeCheckout {
	api := func(version string) map[string]string { return map[string]string{"api/v": version} }
	maps.Copy(files, api("1"))

	g := newGraph(files)
	g.add("2", api("2"), "1")
	g.add("3", api("3"), "2")
	g.main = "3"

	g.add("web", map[string]string{"web/v": "side"}, "1")
	g.add("web+2", api("2"), "web", "2")
	g.add("web+3", api("3"), "web", "3")
	g.add("web on 2", map[string]string{"web/v": "side"}, "2")
	g.add("api", api("side"), "1")
	g.add("api+2", api("both"), "api", "2")
	g.add("reverted", api("1"), "api")

	g.add("orphan", files)
	g.add("orphan api", api("side"), "orphan")
	return g
}

func TestChangesThatAPushTakesFromMain(t *testing.T) {
	for name, tt := range map[string]struct {
		before, sha string
		environment string // main has deployed to production
		onlySide    bool
		want        string
	}{
		"merge":                    {before: "web", sha: "web+2", environment: "production", want: "skipped"},
		"rebase":                   {before: "web", sha: "web on 2", environment: "production", want: "skipped"},
		"rebase after a squash":    {before: "api", sha: "web on 2", environment: "production", want: "skipped"},
		"fast-forward":             {before: "1", sha: "2", environment: "production", want: "skipped"},
		"previous commit is gone":  {before: "gone", sha: "web on 2", environment: "production", want: "inherited"},
		"merge with an own change": {before: "api", sha: "api+2", environment: "production", want: "runs"},
		"revert":                   {before: "api", sha: "reverted", environment: "production", want: "runs"},
		"no common history":        {before: "orphan", sha: "orphan api", environment: "production", want: "runs"},
		"own environment":          {before: "1", sha: "2", environment: "staging", want: "inherited"},

		"no environment":                    {before: "web", sha: "web+2", want: "inherited"},
		"no environment, merge of the head": {before: "web", sha: "web+3", want: "runs"},
		"no environment, at the head":       {before: "1", sha: "3", want: "runs"},
		"no environment, not for main":      {before: "1", sha: "2", onlySide: true, want: "runs"},
	} {
		branches, keys := "[main, side]", ""
		if tt.onlySide {
			branches = "[side]"
		}
		if tt.environment != "" {
			keys = "environment: " + tt.environment + ", "
		}

		for job, files := range map[string]map[string]string{
			"ship": {"narwhal.yml": "jobs: {ship: {when: {path: api/**, branch: " + branches + "}, " + keys + "steps: [{command: x}]}}"},
			"ci/ship": {ciPath: "on: {push: {paths: [api/**], branches: " + branches + "}}\n" +
				"jobs: {ship: {" + keys + "runs-on: ubuntu-latest, steps: [{run: x}]}}"},
		} {
			g := newServiceGraph(files)
			work := g.push(tt.before, tt.sha)
			work.BaseDeployed = map[string]string{"production\n" + job: "3"}

			if got := g.decision(t, work); got != tt.want {
				t.Errorf("%s: %s: got %q, want %q", name, job, got, tt.want)
			}
		}
	}
}

func TestFollowingBranchKeepsTheJobsThatItsDeploymentNeeds(t *testing.T) {
	g := newServiceGraph(map[string]string{"narwhal.yml": `jobs:
  ship: {when: {branch: side}, needs: [sign], steps: [{command: x}]}
  sign: {when: {path: api/**}, environment: signing, steps: [{command: x}]}`})
	work := g.push("1", "2")
	work.BaseDeployed = map[string]string{"signing\nsign": "3"}

	o := New(Config{Checkout: g}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
	if o.Plan == nil || slices.ContainsFunc(o.Plan.Jobs, func(j pipeline.Job) bool { return j.Skip != "" }) {
		t.Errorf("got %q, want no skipped job", describe(o))
	}
}

func TestJobThatMainHasAddedIsInherited(t *testing.T) {
	const (
		lint    = "jobs:\n  lint: {steps: [{command: x}]}\n"
		publish = lint + "  publish: {when: {path: api/**}, steps: [{command: x}]}\n"
	)

	for name, tt := range map[string]struct {
		main map[string]string
		want string
	}{
		"only the branch has it": {map[string]string{"api/v": "2"}, "runs"},
		"main has it":            {map[string]string{"narwhal.yml": publish}, "inherited"},
		"main has renamed it":    {map[string]string{"narwhal.yml": strings.Replace(publish, "publish", "ship", 1)}, "inherited"},
		"main has a workflow":    {map[string]string{ciPath: "edited"}, "inherited"},
		"main is invalid":        {map[string]string{"narwhal.yml": "]"}, "inherited"},
	} {
		g := newGraph(map[string]string{"narwhal.yml": lint, "api/v": "1", ciPath: "on: fork"})
		g.add("2", tt.main, "1")
		g.main = "2"
		g.add("release", map[string]string{"web/v": "side"}, "1")
		g.add("picked", map[string]string{"narwhal.yml": publish}, "release")

		work := g.push("release", "picked")
		work.Workflow = nil
		work.Pending = map[string]pipeline.Changes{"": {All: true}, "lint": {}}
		if got := g.decision(t, work); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
