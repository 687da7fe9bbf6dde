package api_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/coverage"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// coverageWorld adds builds of acme/api whose one job has coverage.
type coverageWorld struct{ *apitest.World }

func commitNamed(name string) string { return strings.Repeat(name, 40) }

// add adds a build of c, by default a push to main, whose job covers some of 200 lines.
func (w coverageWorld) add(c fsm.Commit, status fsm.Status, coverage fsm.Coverage) fsm.BuildID {
	w.T.Helper()
	return w.run(fsm.AddBuild{Commit: c}, fsm.Merge{}, status, coverage)
}

func (w coverageWorld) run(add fsm.AddBuild, merge fsm.Merge, status fsm.Status, coverage fsm.Coverage) fsm.BuildID {
	w.T.Helper()
	c := &add.Commit
	c.Repo, c.Ref, c.Event = "acme/api", cmp.Or(c.Ref, "refs/heads/main"), cmp.Or(c.Event, fsm.EventPush)
	if c.Bundle == "" {
		c.CloneURL = "https://example.org/acme/api.git"
	}
	add.Key = fmt.Sprint(w.Index)
	id := w.Must(fsm.Command{AddBuild: &add}).Build
	w.Assign(job(id, 0), "a")
	plan := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test"}}}
	w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Merge: merge, Plan: plan})
	w.Assign(job(id, 1), "a")
	coverage.Total = 200
	o := fsm.Outcome{Status: status, Coverage: &coverage}
	if status == fsm.Failed {
		o.Cause = fsm.CauseFailure
	}
	w.Finish(job(id, 1), o)
	return id
}

func (w coverageWorld) pass(c fsm.Commit, covered int) fsm.BuildID {
	w.T.Helper()
	return w.add(c, fsm.Passed, fsm.Coverage{Covered: covered})
}

func TestCoverageBase(t *testing.T) {
	w := coverageWorld{newWorld(t, nil, "a")}
	pull := func(n int, base, start string) fsm.Commit {
		return fsm.Commit{
			SHA: commitNamed("f"), Ref: fmt.Sprintf("refs/pull/%d/head", n), Event: fsm.EventPullRequest, PullRequest: n,
			Base: base, Before: start,
		}
	}
	first := w.pass(fsm.Commit{SHA: commitNamed("1")}, 100)
	second := w.pass(fsm.Commit{SHA: commitNamed("2"), Before: commitNamed("1")}, 120)
	again := w.pass(fsm.Commit{SHA: commitNamed("2"), Event: fsm.EventManual}, 120)
	stable := w.pass(fsm.Commit{SHA: commitNamed("3"), Ref: "refs/heads/stable"}, 60)
	failed := w.add(fsm.Commit{SHA: commitNamed("4")}, fsm.Failed, fsm.Coverage{Covered: 10})
	damaged := w.add(fsm.Commit{SHA: commitNamed("5")}, fsm.Passed, fsm.Coverage{Covered: 10, Incomplete: true})
	w.pass(fsm.Commit{SHA: commitNamed("6"), Event: fsm.EventManual, Bundle: strings.Repeat("b", 64), Holders: []fsm.NodeID{"a"}}, 1)
	fromFirst := w.pass(pull(1, "main", commitNamed("1")), 110)
	fromUnknown := w.pass(pull(2, "main", commitNamed("e")), 110)
	intoStable := w.pass(pull(3, "stable", ""), 110)
	w.pass(fsm.Commit{SHA: commitNamed("7")}, 200)

	against := func(branch string, id fsm.BuildID, change float64) string {
		return fmt.Sprintf("%s %d %+.1f", branch, id, change)
	}
	for id, want := range map[fsm.BuildID]string{
		first: "", second: against("main", first, 10), again: against("main", first, 10), stable: against("main", again, -30),
		failed: "the job did not pass", damaged: "a report could not be read",
		fromFirst: against("main", first, 5), fromUnknown: against("main", again, -5), intoStable: against("stable", stable, 25),
	} {
		var got api.BuildCoverage
		w.Nodes["a"].Call("GET", fmt.Sprintf("/api/v1/builds/%d/coverage", id), "").Want(200).Decode(&got)
		if len(got.Jobs) != 1 {
			t.Fatalf("build %d: %+v", id, got)
		}
		text := got.Jobs[0].Partial
		if base := got.Jobs[0].Base; base != nil {
			text += against(base.Branch, base.Build, base.Change)
		}
		if text != want {
			t.Errorf("build %d: got %q, want %q", id, text, want)
		}
	}
	w.Nodes["a"].Call("GET", "/api/v1/builds/99/coverage", "").WantProblem(404, api.CodeNotFound)
}

func (w coverageWorld) wantBase(name string, id, want fsm.BuildID) {
	w.T.Helper()
	var got api.BuildCoverage
	w.Nodes["a"].Call("GET", fmt.Sprintf("/api/v1/builds/%d/coverage", id), "").Want(200).Decode(&got)
	if base := got.Jobs[0].Base; base == nil || base.Build != want {
		w.T.Errorf("%s: the base is %+v, want build %d", name, base, want)
	}
}

func TestCoverageBaseRunsTheSameTests(t *testing.T) {
	w := coverageWorld{newWorld(t, nil, "a")}
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	full := w.pass(fsm.Commit{SHA: commitNamed("1")}, 100)
	w.pass(fsm.Commit{SHA: commitNamed("1"), Event: fsm.EventSchedule, Pipeline: "nightly.yml"}, 10)
	smoke := fsm.AddBuild{
		Commit: fsm.Commit{SHA: commitNamed("1"), Event: fsm.EventManual}, Inputs: map[string]string{"suite": "smoke"},
	}
	w.run(smoke, fsm.Merge{}, fsm.Passed, fsm.Coverage{Covered: 10})
	w.wantBase("the next push", w.pass(fsm.Commit{SHA: commitNamed("2"), Before: commitNamed("1")}, 100), full)
}

func TestCoverageBaseOfARetry(t *testing.T) {
	w := coverageWorld{newWorld(t, nil, "a")}
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	pass := func(c fsm.Commit, retryOf fsm.BuildID, merge fsm.Merge) fsm.BuildID {
		return w.run(fsm.AddBuild{Commit: c, RetryOf: retryOf}, merge, fsm.Passed, fsm.Coverage{Covered: 100})
	}
	mergedInto := func(base string) fsm.Merge { return fsm.Merge{Base: commitNamed(base), SHA: commitNamed("e")} }
	old := fsm.Commit{SHA: commitNamed("2"), Event: fsm.EventManual}
	pull := fsm.Commit{SHA: commitNamed("f"), Ref: "refs/pull/1/head", Event: fsm.EventPullRequest, PullRequest: 1, Base: "main"}
	first, second := w.pass(fsm.Commit{SHA: commitNamed("1")}, 100), w.pass(old, 100)
	merged := pass(pull, 0, mergedInto("2"))
	third := w.pass(fsm.Commit{SHA: commitNamed("3")}, 100)
	w.wantBase("merged again", pass(pull, merged, mergedInto("3")), third)
	w.wantBase("retried twice", pass(old, pass(old, second, fsm.Merge{}), fsm.Merge{}), first)
}

func TestCoverageBaseIsTheMergeBase(t *testing.T) {
	w := coverageWorld{newWorld(t, nil, "a")}
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	first := w.pass(fsm.Commit{SHA: commitNamed("1")}, 100)
	w.add(fsm.Commit{SHA: commitNamed("2")}, fsm.Failed, fsm.Coverage{})
	for i := range 35 {
		w.pass(fsm.Commit{SHA: fmt.Sprintf("%040d", i+1)}, 150)
	}

	branch := fsm.Commit{SHA: commitNamed("f"), Ref: "refs/heads/topic"}
	w.wantBase("an old merge base", w.add(branch, fsm.Passed, fsm.Coverage{MergeBase: commitNamed("1")}), first)
	w.wantBase("a failed merge base", w.add(branch, fsm.Passed, fsm.Coverage{MergeBase: commitNamed("2")}), first)
}

// totalOf adds a build of main with one job for each result, and returns its coverage.
func (w coverageWorld) totalOf(results ...*fsm.Coverage) (got api.BuildCoverage) {
	w.T.Helper()
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.org/acme/api.git", SHA: fmt.Sprintf("%040d", w.Index),
		Ref: "refs/heads/main", Event: fsm.EventPush,
	}
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.SHA, Commit: c}}).Build
	w.Plan(id, []string{"a", "b", "c"}[:len(results)]...)
	for i, result := range results {
		w.Assign(job(id, uint32(i+1)), "a")
		w.Finish(job(id, uint32(i+1)), fsm.Outcome{Status: fsm.Passed, Coverage: result})
	}

	w.Nodes["a"].Call("GET", fmt.Sprintf("/api/v1/builds/%d/coverage", id), "").Want(200).Decode(&got)
	return got
}

func TestCoverageOfABuild(t *testing.T) {
	w := coverageWorld{newWorld(t, nil, "a")}
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	covers := func(line int) *fsm.Coverage {
		var r coverage.Reports
		report := fmt.Sprintf("SF:a.js\nDA:1,0\nDA:2,0\nDA:3,0\nDA:4,0\nDA:%d,1\nend_of_record", line)
		if err := r.Add("lcov.info", strings.NewReader(report)); err != nil {
			t.Fatal(err)
		}
		return new(r.Sum())
	}

	first := w.totalOf(covers(1), covers(1))
	if got := w.totalOf(covers(1), covers(2), covers(3)).Total; *got != (api.TotalCoverage{Covered: 3, Total: 4}) {
		t.Errorf("with another job: %+v", got)
	}
	if got := w.totalOf(covers(1), covers(2)).Total.Base; got == nil || got.Build != first.Build || got.Change != 25 {
		t.Errorf("with the same jobs: the base is %+v", got)
	}

	large := covers(1)
	*large.Lines = append(*large.Lines, make([]byte, 100<<10)...)
	if got := w.totalOf(large, large); got.Total == nil {
		t.Errorf("within the build's limit: %+v", got)
	}
	if got := w.totalOf(large, large, large); got.Total != nil || got.NoTotal == "" || len(got.Jobs) != 3 {
		t.Errorf("above the build's limit: %+v", got)
	}
}
