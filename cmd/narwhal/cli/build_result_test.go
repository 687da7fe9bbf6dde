package cli

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// skippedBuild returns a manual build of main whose only job is excluded by the given condition.
func skippedBuild(t *testing.T, when string) api.Build {
	t.Helper()
	f, err := pipeline.Read("narwhal.yml", []byte("jobs: {test: {when: "+when+", steps: [{command: x}]}}"), pipeline.Options{})
	if err != nil {
		t.Fatal(err)
	}
	p, err := f.Plan(pipeline.Facts{Event: "manual", Branch: "main"})
	if err != nil {
		t.Fatal(err)
	}
	return api.Build{
		ID: 1, Branch: "main", Event: fsm.EventManual, Status: fsm.Passed, Outcome: fsm.Skipped, Result: fsm.Skipped,
		Jobs: []api.Job{{Name: "test", Kind: fsm.KindRun, Status: fsm.Skipped, Reason: p.Jobs[0].Skip}},
	}
}

func TestNothingRanIsExplained(t *testing.T) {
	for when, hint := range map[string]string{
		`{event: [pull_request, push]}`:        "--event push",
		`[{branch: dev}, {event: schedule}]`:   "--event schedule",
		`{event: ["!manual", "!push"]}`:        "--event pull_request",
		`{env: {NARWHAL_EVENT: pull_request}}`: "--event pull_request",
		`{event: tag}`:                         "--ref TAG --event tag",
		`{branch: dev}`:                        "",
	} {
		b := skippedBuild(t, when)
		text := strings.Join(resultLines(&b), "\n")
		if !strings.Contains(text, "test: "+b.Jobs[0].Reason) || !strings.HasSuffix(text, hint) ||
			strings.Contains(text, "--event") != (hint != "") {
			t.Errorf("%s: want the reason and the hint %q in:\n%s", when, hint, text)
		}
		if buildExitError(b) == nil {
			t.Errorf("%s: the exit status is 0", when)
		}
	}
}

func TestStartFailsIfAllStepsAreSkipped(t *testing.T) {
	const reason = "event is manual; requires push"
	empty := pipeline.Job{Name: "test", Steps: []pipeline.Step{{Name: "unit", Skip: reason}}}
	after := func(on pipeline.RunOn) pipeline.Job {
		return pipeline.Job{Name: "next", Needs: []string{"test"}, When: pipeline.When{On: on}, Steps: []pipeline.Step{{Name: "x"}}}
	}
	w := apitest.New(t, nil, "a")
	node := w.Nodes["a"]
	for name, tt := range map[string]struct {
		other pipeline.Job
		fails bool
	}{
		"a skipped job":         {pipeline.Job{Name: "next", Skip: "no tag"}, true},
		"a job after a failure": {after(pipeline.OnFailure), true},
		"a dependent":           {after(pipeline.OnSuccess), false},
	} {
		commit := fsm.Commit{Repo: "acme/api", SHA: apitest.SHA, Ref: "refs/heads/main", Event: fsm.EventManual}
		plan := apitest.Job(w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: name, Commit: commit}}).Build, 0)
		w.Assign(plan, "a")
		w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{empty, tt.other}}})
		if text, err := checkStarted(t, node, plan.Build); (err != nil) != tt.fails || strings.Contains(text, "--event push") != tt.fails {
			t.Errorf("with %s: error %v, output:\n%s", name, err, text)
		}
	}
}

func TestStartWaitsForRunningPlanJob(t *testing.T) {
	w := apitest.New(t, nil, "a")
	commit := fsm.Commit{Repo: "acme/api", SHA: apitest.SHA, Ref: "refs/heads/main", Event: fsm.EventManual}
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	plan := apitest.Job(w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "start", Commit: commit}}).Build, 0)
	if text, err := checkStarted(t, w.Nodes["a"], plan.Build); err != nil || !strings.Contains(text, "narwhal build --wait 1") {
		t.Errorf("with a queued plan job: error %v, output:\n%s", err, text)
	}

	w.Assign(plan, "a")
	slow := time.AfterFunc(planQueueWait+time.Second/2, func() {
		w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test", Skip: "no tag"}}}})
	})
	defer slow.Stop()
	if text, err := checkStarted(t, w.Nodes["a"], plan.Build); err == nil || !strings.Contains(text, "no tag") {
		t.Errorf("with a slow plan job: error %v, output:\n%s", err, text)
	}
}

// checkStarted runs the check with which "narwhal start" ends, and returns its messages.
func checkStarted(t *testing.T, node *apitest.Node, id fsm.BuildID) (string, error) {
	return runRemote(t, node, func(ctx context.Context, r *remote) error { return r.checkSomethingRuns(ctx, id) })
}

// runRemote runs a command against node, and returns its messages.
func runRemote(t *testing.T, node *apitest.Node, run func(context.Context, *remote) error) (string, error) {
	var r remote
	var stderr strings.Builder
	cmd := r.command(&cobra.Command{Use: "test", SilenceUsage: true}, func(ctx context.Context, _ []string) error {
		return run(ctx, &r)
	})
	cmd.SetArgs([]string{"--addr", node.Public.URL, "--token", node.Auth.Token()})
	cmd.SetOut(io.Discard)
	cmd.SetErr(&stderr)
	err := cmd.ExecuteContext(t.Context())
	return stderr.String(), err
}

func TestResultOfABuildThatAwaitsApproval(t *testing.T) {
	for result, stops := range map[fsm.Status]bool{fsm.Passed: false, fsm.Skipped: false, fsm.Failed: true, fsm.Errored: true} {
		b := api.Build{
			Status: fsm.Running, Outcome: fsm.AwaitingApproval, Result: result,
			Jobs: []api.Job{{Name: "unit", Status: result}, {Name: "deploy", Status: fsm.Held}},
		}
		text := strings.Join(resultLines(&b), "\n")
		if failedBeforeApproval(&b) != stops || strings.Contains(text, "unit") != stops || buildExitError(b) == nil {
			t.Errorf("%s so far: stops = %t, and the text is:\n%s", result, failedBeforeApproval(&b), text)
		}
	}
}

func TestWaitsForRetriedJobThatIsHeld(t *testing.T) {
	b := api.Build{
		Status: fsm.Running, Outcome: fsm.AwaitingApproval, Result: fsm.Failed,
		Jobs: []api.Job{{Name: "lint", Status: fsm.Failed, Allowed: true}, {Name: "deploy", Status: fsm.Held}},
	}
	if failedBeforeApproval(&b) {
		t.Error("the command stops, although the build passes if deploy does")
	}
}

func TestFollowingShowsRetryWithinTheBuild(t *testing.T) {
	w := apitest.New(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	id := w.Build("unit", "other")
	unit, other := apitest.Job(id, 1), apitest.Job(id, 2)
	w.Assign(unit, "a")
	w.Finish(unit, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
	text, err := runRemote(t, w.Nodes["a"], func(ctx context.Context, r *remote) error {
		watcher, ctx := r.newWatcher(ctx)
		watcher.startJob(ctx, unit, "unit", 1, false)
		watcher.followed[unit].streaming.Lock() // the first stream has ended
		b, _ := w.Nodes["a"].State().Build(id)
		w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "retry", Commit: b.Commit, RetryOf: id, RetryJob: unit.Seq}})
		watcher.followed[unit].streaming.Unlock()
		for _, j := range []fsm.JobID{unit, other} {
			w.Assign(j, "a")
			w.Finish(j, fsm.Outcome{Status: fsm.Passed})
		}
		var last api.Build
		return errors.Join(watcher.streamBuild(ctx, id, untilEnd, &last), watcher.wait())
	})
	if err != nil || strings.Count(text, "job 1.1 was retried") != 1 {
		t.Errorf("error %v, output:\n%s", err, text)
	}
}

func TestFollowingStopsAtManualStepAfterFailure(t *testing.T) {
	w := apitest.New(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	commit := fsm.Commit{Repo: "acme/api", SHA: apitest.SHA, Ref: "refs/heads/main", Event: fsm.EventManual}
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "start", Commit: commit}}).Build
	plan, unit, ship := apitest.Job(id, 0), apitest.Job(id, 1), apitest.Job(id, 2)
	w.Assign(plan, "a")
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
		{Name: "unit"}, {Name: "ship", Steps: []pipeline.Step{{Name: "apply", When: pipeline.When{Manual: true}}}},
	}}})
	w.Assign(unit, "a")
	w.Finish(unit, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
	w.Assign(ship, "a")
	w.Must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.Ref(ship), Waiting: []string{"apply"}}})
	text, err := runRemote(t, w.Nodes["a"], func(ctx context.Context, r *remote) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		_, err := r.watch(ctx, id)
		return errors.Join(err, ctx.Err())
	})
	if err != nil {
		t.Errorf("error %v, output:\n%s", err, text)
	}
}
