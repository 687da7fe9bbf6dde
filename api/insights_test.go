package api_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func TestInsights(t *testing.T) {
	now := time.Now()
	w := newWorld(t, func(c *api.Config) { c.Now = func() time.Time { return now } }, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{
		Name: "acme/api", CloneURL: "https://example.org/acme/api.git", DefaultBranch: "trunk", By: "ann",
	}})
	run := func(c fsm.Commit, d time.Duration, status fsm.Status) fsm.BuildID {
		c.Repo, c.CloneURL, c.SHA = "acme/api", "https://example.org/acme/api.git", sha
		id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint("k", w.Index), Commit: c}}).Build
		w.Plan(id, "test")
		now = now.Add(time.Second)
		w.Assign(job(id, 1), "a")
		w.Start(job(id, 1))
		now = now.Add(d)
		w.Finish(job(id, 1), fsm.Outcome{Status: status})
		return id
	}
	trunk := fsm.Commit{Ref: "refs/heads/trunk", Event: fsm.EventPush}
	first, second := run(trunk, time.Minute, fsm.Passed), run(trunk, time.Second, fsm.Failed)
	run(trunk, time.Hour, fsm.Canceled)
	topic := run(fsm.Commit{Ref: "refs/heads/main", Event: fsm.EventPush}, time.Hour, fsm.Passed)
	fork := run(fsm.Commit{Ref: trunk.Ref, Event: fsm.EventPullRequest, Fork: true}, time.Hour, fsm.Passed)
	running := w.Build("test")

	n := w.Nodes["a"]
	for query, want := range map[string]struct {
		builds []fsm.BuildID
		test   api.JobStatistics
	}{
		"":          {[]fsm.BuildID{second, first}, api.JobStatistics{Runs: 2, Failures: 1, Duration: time.Minute, Queue: time.Second}},
		"&builds=1": {[]fsm.BuildID{second}, api.JobStatistics{Runs: 1, Failures: 1, Queue: time.Second}},
		"&all_branches=true": {
			[]fsm.BuildID{fork, topic, second, first}, api.JobStatistics{Runs: 4, Failures: 1, Duration: time.Hour, Queue: time.Second},
		},
	} {
		var in api.Insights
		n.Call("GET", "/api/v1/insights?repo=acme/api"+query, "").Want(200).Decode(&in)
		var builds []fsm.BuildID
		for _, b := range in.Trend {
			builds = append(builds, b.Build)
		}
		if j := in.Jobs[0]; !slices.Equal(builds, want.builds) || j.Name != "test" || j.JobStatistics != want.test {
			t.Errorf("%q: builds %v with %+v, want %+v", query, builds, j, want)
		}
	}
	n.Call("GET", "/api/v1/insights?repo=acme/web", "").WantProblem(404, api.CodeNotFound)
	n.Call("GET", "/api/v1/insights?repo=acme/api&builds=501", "").WantProblem(422, api.CodeInvalid)

	var path api.CriticalPath
	n.Call("GET", "/api/v1/builds/"+itoa(first)+"/critical-path", "").Want(200).Decode(&path)
	want := api.CriticalPathJob{Job: job(first, 1), Name: "test", Status: fsm.Passed, Queue: time.Second, Run: time.Minute}
	if len(path.Jobs) != 2 || path.Jobs[1] != want || path.Total != 61*time.Second {
		t.Errorf("critical path: %+v", path)
	}
	n.Call("GET", "/api/v1/builds/"+itoa(running)+"/critical-path", "").Want(200).Decode(&path)
	if len(path.Jobs) != 0 {
		t.Errorf("critical path of a running build: %+v", path)
	}
	n.Call("GET", "/api/v1/builds/999/critical-path", "").WantProblem(404, api.CodeNotFound)
}
