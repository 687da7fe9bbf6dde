package sched

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

func TestCleanupDoesNotWaitForAJobThatNoNodeCanRun(t *testing.T) {
	w := newHostWorld(t, 0, "a")
	w.repair()
	w.plan = func(j *fsm.Job) *pipeline.Pipeline {
		job := pipeline.Job{Name: "preview"}
		if j.ID.Build == 1 {
			job.Labels = map[string]string{"gpu": "yes"}
		}
		return &pipeline.Pipeline{Jobs: []pipeline.Job{job}, Subscriptions: activity.Subscriptions{{Event: "pull_request"}}}
	}
	wantStatus := func(id fsm.BuildID, want fsm.Status) {
		t.Helper()
		if b, _ := w.state.Build(id); b.Status != want {
			t.Fatalf("build %d is %s, want %s", id, b.Status, want)
		}
	}

	w.pushPullRequest()
	w.run(10 * time.Minute)

	first, _ := w.state.Build(1)
	closed := first.Commit
	closed.Action, closed.Activity = activity.Closed, &activity.Activity{ID: "closed", Writer: true}
	w.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: closed.Key(), Commit: closed}})
	w.run(time.Minute)
	wantStatus(2, fsm.Queued) // a worker may still come

	w.run(5 * time.Minute)
	wantStatus(1, fsm.Canceled)
	wantStatus(2, fsm.Passed)
}
