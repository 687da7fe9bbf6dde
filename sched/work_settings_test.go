package sched

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/cachekey"
	"github.com/codepr/narwhal/pipeline"
)

// n2 holds the job's index, so the job goes there if it has a build cache.
func TestBuildCacheOfAJob(t *testing.T) {
	for _, c := range []struct{ setting, key, want string }{
		{"", "", ""}, {"", "go", "go"}, {"go,bazel", "", "go bazel"}, {"go", "ccache", "ccache"}, {"go", "none", ""},
		{"none", "", ""},
	} {
		l, fleet := newFakeLog(), Fleet{}
		l.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
		for _, id := range []fsm.NodeID{"n1", "n2"} {
			l.mustPropose(t, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
				ID: id, Name: string(id), Incarnation: 1, Labels: map[string]string{"arch": "amd64"},
				Capacity: pipeline.Resources{CPU: 4000, Memory: 1 << 30},
			}}})
			fleet[id] = Presence{Incarnation: 1, Connected: true}
		}
		if c.setting != "" {
			l.mustPropose(t, fsm.Command{ChangeSettings: &fsm.ChangeSettings{
				Set: []fsm.SettingValue{{Name: "build-cache", Value: c.setting}},
			}})
		}
		job := pipeline.Job{Name: "test", Resources: pipeline.Resources{CPU: 1000}, BuildCache: strings.Fields(c.key)}
		l.mustPropose(t, fsm.Command{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{
			Repo: "acme/api", Scope: "refs/heads/main", Key: cachekey.ForBuildCache("amd64", &job).OwnIndexes + "ID",
			Blob: fsm.Blob{Digest: "d", Size: 100, Holders: []fsm.NodeID{"n2"}},
		}}})
		s := queueJob(t, l, job)
		got := Work(s, fsm.AttemptRef{Job: fsm.JobID{Build: 1, Seq: 1}, N: 1}).Spec.BuildCache
		if !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%+v: the job has the tools %q", c, got)
		}
		if place, _ := Plan(s, fleet, time.Now()); len(place) != 1 || (place[0].Node == "n2") != (c.want != "") {
			t.Errorf("%+v: placed %+v", c, place)
		}
		j, _ := s.Job(fsm.JobID{Build: 1, Seq: 1})
		if got := slack(s, j); (got == uploadSlack) != (c.want != "") {
			t.Errorf("%+v: the job has %s to store its files", c, got)
		}
	}
}
