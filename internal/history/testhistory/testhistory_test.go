package testhistory

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// scenario is a script for cluster.run, with the expected summary of its builds.
type scenario struct{ script, want string }

// checkScenarios compares each scenario's summary, before and after its builds are archived.
func checkScenarios(t *testing.T, summary func(r Reader, last *fsm.Build) []string, scenarios map[string]scenario) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			last := c.run(strings.ReplaceAll(s.script, ";", "\n"))
			c.check(func(r Reader) {
				b, _ := r.State.Build(last)
				if got := strings.Join(summary(r, b), "; "); got != s.want {
					t.Errorf("got %q, want %q", got, s.want)
				}
			}, last)
		})
	}
}

func marks(r Reader, b *fsm.Build) (lines []string) {
	for _, m := range r.Marks(b) {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s %d", m.Name, m.Label, m.Build)))
	}
	return lines
}

func TestMarksOfTests(t *testing.T) {
	checkScenarios(t, marks, map[string]scenario{
		"new and existing":             {"main a|t: +x +y; main b|t: +x -y; pr c|t: -x -y", "x new failure 2; y also fails on main 2"},
		"on main":                      {"main a|t: +x +y; main b|t: +x -y; main c|t: -x -y", "x new failure 2; y already failing 2"},
		"one name in two files":        {"main a|t: -x@f +x@g; pr b|t: -x@f -x@g", "x also fails on main 1; x new failure 1"},
		"stored without its file":      {"main a|t: +x; main b|t: -x; main c|t: -x@f +x@g; pr d|t: -x@f +x@g", "x also fails on main 2"},
		"moved to another file":        {"main a|t: -x@f; pr b|t: -x@g", "x also fails on main 1"},
		"no base":                      {"dev a|t: +x; pr b|t: -x", ""},
		"added test":                   {"main a|t: +y; pr b|t: -x", "x new failure 1"},
		"fixed on main":                {"main a|t: -x; main b|t: +x; pr c|t: -x", "x new failure 2"},
		"skipped since":                {"main a|t: -x; main b|t: ~x; pr c|t: -x", ""},
		"main has no report":           {"main a|t: !build; pr b|t: -x", ""},
		"main stopped early":           {"main a|t: -y; pr b|t: -x", ""},
		"unlisted on main":             {"main a|t: -x counts; pr b|t: -x", ""},
		"canceled on main":             {"main a|t: +x; main b|t: -x canceled; pr c|t: -x", "x new failure 1"},
		"other matrix job":             {"main a|t (old): -x|t (new): +x; pr b|t (new): -x", "x new failure 1"},
		"other shard":                  {"main a|t (1/2): -x|t (2/2): +y; pr b|t (1/3): +y|t (3/3): -x", "x also fails on main 1"},
		"passed earlier":               {"pr a|t: +x; retry 1|t: -x", "x flaky 1"},
		"flaky on main":                {"main a|t: -x > +x; main b|t: +x; pr c|t: -x", "x flaky 1"},
		"main's last failure is flaky": {"main a|t: +x; retry 1|t: -x; pr c|t: -x", "x flaky 2"},
		"flaky, then broken":           {"main a|t: -x > +x; main b|t: -x; pr c|t: -x", "x also fails on main 2"},
		"flaky on a branch":            {"main a|t: +x; dev b|t: -x > +x; pr c|t: -x", "x new failure 1"},
		"fork's retry":                 {"main a|t: +x; fork b|t: +x; retry 2|t: -x", "x new failure 1"},
		"fork's report":                {"main a|t: +x; fork b|t: -x +x", "x new failure 1"},
		"fork passes it":               {"main a|t: +x; fork-main b|t: +x; main b|t: -x", "x new failure 1"},
		"fails with an input":          {"main a|t: +x; input a|t: -x; pr b|t: -x", "x new failure 1"},
		"omitted by an input":          {"main a|t: -x; input a|t: +y; pr b|t: -x", "x also fails on main 1"},
		"same input":                   {"main a|t: +x; input a|t: -x; input a|t: -x", "x already failing 2"},
		"fails in another pipeline":    {"main a|t: +x; nightly a|t: -x; pr b|t: -x", "x new failure 1"},
		"retry of an old one":          {"main a|t: +x; main b|t: -x; main c|t: -x; retry 2|t: -x", "x new failure 1"},
		"old retry is not the base":    {"main a|t: -x; main b|t: +x; retry 1|t: -x; pr c|t: -x", "x new failure 2"},
	})
}

func TestMarksOfJobs(t *testing.T) {
	checkScenarios(t, marks, map[string]scenario{
		"new":             {"main a|t: =lint; pr b|t: !lint", "new failure 1"},
		"existing":        {"main a|t: !lint; pr b|t: !lint", "also fails on main 1"},
		"earlier step":    {"main a|t: =build !lint; pr b|t: !build", "new failure 1"},
		"unreached step":  {"main a|t: !build; pr b|t: =build !lint", ""},
		"failed in tests": {"main a|t: -x !test; pr b|t: !test", ""},
		"error":           {"main a|t: =lint; pr b|t: errored", ""},
		"passed earlier":  {"pr a|t: =lint; retry 1|t: !lint", "flaky 1"},
		"flaky once":      {"main a|t: !lint > =lint; pr b|t: !lint", "new failure 1"},
		"flaky twice":     {"main a|t: !lint > =lint; main b|t: !lint > =lint; pr c|t: !lint", "flaky 2"},
		"other shard":     {"pr a|t (1/2): =test|t (2/2): !test; retry 1|t (1/2): =test|t (2/2): !test", ""},
	})
}

func TestLaterBuildsOfMainDoNotExcuseAFailure(t *testing.T) {
	c := newCluster(t)
	c.run("main a|t: +x\npr b|t: -x\nmain b|t: -x")
	c.check(func(r Reader) {
		b, _ := r.State.Build(2)
		if got := fmt.Sprint(marks(r, b)); got != "[x new failure 1]" {
			t.Errorf("got %s", got)
		}
	}, 2)
}

func TestNoMarksIfEarlierBuildsAreUnreadable(t *testing.T) {
	c := newCluster(t)
	c.run("main a|t: -x > +x\nmain b|t: +x")
	c.check(func(Reader) {})
	last := c.run("main c|t: +x\npr d|t: -x")
	b, _ := c.state.Build(last)
	if err := os.RemoveAll(c.dir); err != nil {
		t.Fatal(err)
	}
	r := Reader{c.state, c.store.View(t.Context(), c.state)}
	if got := marks(r, b); got != nil || r.View.Err() == nil {
		t.Errorf("got the marks %q and the error %v", got, r.View.Err())
	}
}

func failing(r Reader, _ *fsm.Build) (lines []string) {
	all, _ := r.Read(repo, mainRef, 0).Failing(func(testresult.Test) bool { return true }, 10)
	for _, f := range all {
		line := fmt.Sprintf("%s %v since %d", f.Name, f.Jobs, f.First.Build.ID)
		if f.LastPass.Build != nil {
			line += fmt.Sprintf(", %s %d, %d untested", f.LastPass.Status, f.LastPass.Build.ID, f.Untested)
		}
		lines = append(lines, line)
	}
	return lines
}

func TestFailing(t *testing.T) {
	checkScenarios(t, failing, map[string]scenario{
		"newest first": {
			"main a|t: +x +y; main b|t: -x +y; main c|t: -x -y",
			"y [t] since 3, passed 2, 0 untested; x [t] since 2, passed 1, 0 untested",
		},
		"no result in between": {
			"main a|t: +x; main b|t: ~x; main c|t: !build; main d|lint:; main e|t: -x", "x [t] since 5, passed 1, 3 untested",
		},
		"skipped in between":     {"main a|t: -x; main b|t: ~x; main c|t: -x", "x [t] since 1"},
		"pass not recorded":      {"main a|t: -x; main b|t: +x counts; main c|t: -x", "x [t] since 3, not_failed 2, 0 untested"},
		"fixed":                  {"main a|t: -x; main b|t: +x", ""},
		"reverted and reused":    {"main a|t: +x; main b|t: -x; main c|t: +x reused", ""},
		"removed":                {"main a|t: -x; main b|t: +y", ""},
		"not run since":          {"main a|t: -x; main b|t: !build", "x [t] since 1"},
		"passed on a retry":      {"main a|t: -x > +x", ""},
		"omitted by an input":    {"main a|t: -x; input a|t: +y", "x [t] since 1"},
		"passes with an input":   {"main a|t: -x; input a|t: +x; main b|t: -x", "x [t] since 1"},
		"also with an input":     {"main a|t: -x; input a|t: -x", "x [t] since 1"},
		"only run with an input": {"input a|t: -x; main b|t: +y", "x [t] since 1"},
		"two pipelines":          {"nightly a|t: -y; main a|t: -x; nightly a|t: -y", "x [t] since 2; y [t] since 1"},
		"fixed in one pipeline":  {"main a|t: -x; nightly a|t: -x; nightly a|t: +x", "x [t] since 1"},
		"old commit passes":      {"main a|t: +x; main b|t: -x; retry 1|t: +x", "x [t] since 2, passed 3, 0 untested"},
		"matrix": {
			"main a|t (1): +x|t (2): +x|t (3): +x; main b|t (1): -x|t (2): +x|t (3): -x",
			"x [t (1) t (3)] since 2, passed 1, 0 untested",
		},
		"matrix after a retry of one job": {
			"main a|t (1): -x|t (2): +x; retry-failed 1|t (1): +x; main b|t (1): -x|t (2): -x",
			"x [t (1) t (2)] since 3, passed 2, 0 untested",
		},
		"moves between shards": {
			"main a|t (go, 1/2): +x|t (go, 2/2): +y; main b|t (go, 1/2): +y|t (go, 2/2): -x; main c|t (go, 1/2): -x|t (go, 2/2): +y",
			"x [t (go)] since 2, passed 1, 0 untested",
		},
	})
}

func flaky(ref string) func(Reader, *fsm.Build) []string {
	return func(r Reader, _ *fsm.Build) (lines []string) {
		for _, s := range r.Read(repo, ref, 0).Flaky() {
			lines = append(lines, fmt.Sprintf("%s failed %d cost %d", s.Name, s.Times, s.Cost))
		}
		return lines
	}
}

func TestFlaky(t *testing.T) {
	checkScenarios(t, flaky(mainRef), map[string]scenario{
		"ranked by cost": {
			"main a|t: -x +y > -x +y > +x +y; main b|t: +x -y; retry 2|t: +x +y", "y failed 1 cost 1; x failed 2 cost 0",
		},
		"two retries":      {"main a|t: -x; retry 1|t: -x; retry 2|t: +x; retry 3|t: +x", "x failed 2 cost 2"},
		"late retry":       {"main a|t: -x; main b|t: +x; retry 1|t: +x", "x failed 1 cost 1"},
		"two jobs":         {"main a|t: -x|u: -x; retry 1|t: +x|u: +x", "x failed 2 cost 1"},
		"a real failure":   {"main a|t: -x -y; retry 1|t: +x -y", "x failed 1 cost 0"},
		"another job":      {"main a|t: -x|lint: !lint; retry 1|t: +x|lint: !lint", "x failed 1 cost 0"},
		"allowed":          {"main a|allowed: -x; retry 1|allowed: +x", "x failed 1 cost 0"},
		"reused job":       {"main a|t: -x > +x|u: !step; retry-failed 1|u: =step", "x failed 1 cost 0"},
		"moved to a shard": {"main a|t (1/2): -x|t (2/2): +y; retry 1|t (1/2): +y|t (2/2): +x", "x failed 1 cost 1"},
		"in every shard":   {"main a|t (1/2): -x|t (2/2): +x; retry 1|t (1/2): -x|t (2/2): +x; retry-failed 2|t (1/2): -x", ""},
		"other commit":     {"main a|t: -x; main b|t: +x", ""},
		"other matrix job": {"main a|t (1): -x|t (2): +x", ""},
		"other inputs":     {"main a|t: +x; input a|t: -x", ""},
		"skipped":          {"main a|t: -x; retry 1|t: ~x", ""},
		"canceled":         {"main a|t: -x canceled; retry 1|t: +x", ""},
		"memory shortage":  {"main a|t: -x shortage > +x", ""},
	})
}

func TestFlakyOnAllBranches(t *testing.T) {
	checkScenarios(t, flaky(""), map[string]scenario{
		"pull request and branch": {"pr a|t: -x; retry 1|t: +x; dev b|t: -x; retry 3|t: +x", "x failed 2 cost 2"},
		"fork":                    {"fork a|t: -x; retry 1|t: +x; fork b|t: -x +x", ""},
		"narwhal push":            {"push a|t: -x; retry 1|t: +x", ""},
		"two refs":                {"dev a|t: -x; main a|t: +x", ""},
	})
}

// Each source has more builds than a window holds, with the opposite results at main's commit.
func TestOtherBuildsDoNotAffectTheDefaultBranch(t *testing.T) {
	summary := func(r Reader, b *fsm.Build) []string {
		return append(append(failing(r, b), flaky(mainRef)(r, b)...), marks(r, b)...)
	}
	scenarios := make(map[string]scenario)
	for _, source := range []string{"pr", "fork", "pr-main", "fork-main", "push"} {
		scenarios[source] = scenario{
			"main a|t: +x +y; main b|t: -x +y;" + strings.Repeat(source+" b|t: +x -y -z +z;", WindowSize+1) + "dev c|t: -x -y",
			"x [t] since 2, passed 1, 0 untested; x also fails on main 2; y new failure 2",
		}
	}
	checkScenarios(t, summary, scenarios)
}

func TestResults(t *testing.T) {
	results := func(r Reader, _ *fsm.Build) (lines []string) {
		for _, r := range r.Read(repo, mainRef, 0).Results(testresult.New("s", "x")) {
			lines = append(lines, fmt.Sprintf("%s#%d %s %v %v", r.Job.ID, r.Attempt.N, r.Status, r.Time, r.Flaky))
		}
		return lines
	}
	checkScenarios(t, results, map[string]scenario{
		"attempts":      {"main a|t: +x; main b|t: -x > +x", "2.1#2 passed 1s true; 2.1#1 failed 1s true; 1.1#1 passed 1s false"},
		"reused job":    {"main a|t: +x|u: !step; retry-failed 1|u: =step", "1.1#1 passed 1s false"},
		"reused result": {"main a|t: +x; main b|t: +x reused", "2.1#1 not_failed 0s false; 1.1#1 passed 1s false"},
		"only counts":   {"main a|t: +x|u: +y; main b|t: +x counts|u: +y counts", "2.1#1 not_failed 0s false; 1.1#1 passed 1s false"},
		"unknown test":  {"main a|t: +y; main b|t: +y counts", ""},
	})
}

func TestWindowIsBounded(t *testing.T) {
	c := newCluster(t)
	for i := range WindowSize + 2 {
		c.run(fmt.Sprintf("main c%d|t: +x", i))
	}
	c.check(func(r Reader) {
		first := r.Read(repo, mainRef, 0)
		rest := r.Read(repo, mainRef, first.Oldest())
		if first.Len() != WindowSize || !first.Older || rest.Len() != 2 || rest.Older {
			t.Errorf("%d builds (older: %v), then %d (older: %v)", first.Len(), first.Older, rest.Len(), rest.Older)
		}
	})
}

func TestRemovedRepositoryLeavesNoResults(t *testing.T) {
	c := newCluster(t)
	c.run("main a|t: -x\nmain b|t: -x")
	c.check(func(Reader) {})
	c.apply(fsm.Command{RemoveRepo: &fsm.RemoveRepo{Name: repo, By: "admin"}})
	c.run("main c|t: -x")
	r := Reader{c.state, c.store.View(t.Context(), c.state)}
	if got := r.Read(repo, mainRef, 0).Len(); got != 1 {
		t.Errorf("a new repository with the same name has %d builds, want 1", got)
	}
}
