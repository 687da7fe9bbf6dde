package api_test

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

type schedulePage struct{ Schedules []api.Schedule }

// addScheduledBuild plans a build of main whose pipeline file has the given schedules.
func addScheduledBuild(w *apitest.World, repo string, schedules ...pipeline.Schedule) fsm.BuildID {
	w.T.Helper()
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "of " + repo, Commit: fsm.Commit{
		Repo: repo, CloneURL: "https://example.org/x.git", SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush,
		ReceivedAt: time.Now(),
	}}}).Build
	plan := fsm.JobID{Build: id}
	w.Assign(plan, w.Order[0])
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{
		Schedules: schedules,
		Jobs: []pipeline.Job{{
			Name: "test", Image: "alpine", Resources: pipeline.Resources{CPU: 100, Memory: 1 << 20},
			Steps: []pipeline.Step{{Name: "step"}},
		}},
	}})
	return id
}

func TestSchedules(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	nightly := pipeline.Schedule{
		Cron: "30 3 * * *", Timezone: "Asia/Kolkata", Branch: "main", Inputs: map[string]string{"suite": "full"},
	}
	from := addScheduledBuild(w, "acme/api", nightly)
	addScheduledBuild(w, "acme/web",
		pipeline.Schedule{Cron: "@hourly", Timezone: "UTC", Branch: "main"},
		pipeline.Schedule{Cron: "@daily", Timezone: "UTC", Branch: "release"}) // for another branch

	// Read from a follower.
	n := w.Nodes["b"]
	list := func(query string) []api.Schedule {
		var page schedulePage
		n.Call("GET", "/api/v1/schedules"+query, "").Want(200).Decode(&page)
		return page.Schedules
	}
	if got := list(""); len(got) != 2 {
		t.Fatalf("got %+v, want 2 schedules", got)
	}
	if got := list("?repo=acme/nothing"); got == nil || len(got) != 0 {
		t.Errorf("repository without schedules: got %+v, want an empty list", got)
	}
	before := time.Now()
	got := list("?repo=acme/api")
	if len(got) != 1 || got[0].Cron != nightly.Cron || got[0].Timezone != nightly.Timezone || got[0].Branch != "main" ||
		got[0].Inputs["suite"] != "full" || got[0].From != from || got[0].SHA != sha {
		t.Fatalf("schedules %+v", got)
	}
	// 03:30 in Asia/Kolkata (UTC+5:30) is 22:00 UTC.
	if next := got[0].Next; next == nil || next.Format("15:04 MST") != "22:00 UTC" || !next.After(before) ||
		next.After(before.Add(24*time.Hour+time.Minute)) {
		t.Errorf("next run %v, want 22:00 UTC within a day", next)
	}
	if got[0].Last != nil || got[0].Build != 0 {
		t.Errorf("schedule that never ran has last run %v and build %d", got[0].Last, got[0].Build)
	}

	due := time.Now().Add(24 * time.Hour).UTC().Truncate(time.Minute)
	started := w.Must(fsm.Command{FireSchedule: &fsm.FireSchedule{Repo: "acme/api", Branch: "main", Spec: nightly, Due: due}}).Build
	got = list("?repo=acme/api")
	if started == 0 || got[0].Build != started || got[0].Last == nil || !got[0].Last.Equal(due) {
		t.Errorf("after build %d: %+v", started, got[0])
	}
	var again api.Build
	w.Nodes["a"].Call("POST", "/api/v1/builds/"+itoa(from)+"/retry", "").Want(201).Decode(&again)
	for id, fromWebhook := range map[fsm.BuildID]bool{from: true, started: false, again.ID: false} {
		if b, ok := n.State().Build(id); !ok || b.Commit.ReceivedAt.IsZero() == fromWebhook {
			t.Errorf("build %d has the wrong ReceivedAt: %v", id, b)
		}
	}
}
