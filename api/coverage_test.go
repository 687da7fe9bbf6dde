package api_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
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
