package sched

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/cachekey"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestPlacementPrefersCacheHolder(t *testing.T) {
	const main, gomod = "refs/heads/main", "gomod-${checksum:go.sum}"
	paths := []string{"vendor"}
	for name, c := range map[string]struct {
		cache       pipeline.Cache
		scope, arch string // of the cache that n2 holds
		holderCPU   int64  // the job needs 1000; n1 has 4000
		want        fsm.NodeID
	}{
		"exact key":      {pipeline.Cache{Key: "gomod-1"}, main, "amd64", 4000, "n2"},
		"checksum":       {pipeline.Cache{Key: gomod}, main, "amd64", 4000, "n2"},
		"restore key":    {pipeline.Cache{Key: "x", RestoreKeys: []string{"go"}}, main, "amd64", 4000, "n2"},
		"only a prefix":  {pipeline.Cache{Key: "gomod-"}, main, "amd64", 4000, "n1"},
		"not restored":   {pipeline.Cache{Key: gomod, Policy: pipeline.CachePush}, main, "amd64", 4000, "n1"},
		"other scope":    {pipeline.Cache{Key: gomod}, "refs/heads/topic", "amd64", 4000, "n1"},
		"other platform": {pipeline.Cache{Key: gomod}, main, "arm64", 4000, "n1"},
		"much busier":    {pipeline.Cache{Key: gomod}, main, "amd64", 1000, "n1"},
	} {
		t.Run(name, func(t *testing.T) {
			c.cache.Paths = paths
			held := fsm.CacheEntry{Scope: c.scope, Key: cachekey.Files("linux", c.arch, paths, "gomod-1")}
			wantPlacement(t, pipeline.Job{Cache: []pipeline.Cache{c.cache}}, held, c.holderCPU, c.want)
		})
	}
}

func TestPlacementPrefersHolderOfActionsCaches(t *testing.T) {
	withAction := pipeline.Job{Runtime: &jobspec.Spec{Actions: []jobspec.Action{{Uses: "actions/setup-go@v5"}}}}
	for name, c := range map[string]struct {
		job  pipeline.Job
		key  string // of the cache that n2 holds
		want fsm.NodeID
	}{
		"cache":          {withAction, cachekey.Versioned("1", "setup-go"), "n2"},
		"tool":           {withAction, cachekey.Tools("amd64", "go"), "n2"},
		"other platform": {withAction, cachekey.Tools("arm64", "go"), "n1"},
		"no action":      {pipeline.Job{}, cachekey.Versioned("1", "setup-go"), "n1"},
	} {
		t.Run(name, func(t *testing.T) {
			wantPlacement(t, c.job, fsm.CacheEntry{Scope: "refs/heads/main", Key: c.key}, 4000, c.want)
		})
	}
}

// wantPlacement places a job that needs 1000 milli-CPU. n1 has 4000, and n2 holds a cache.
func wantPlacement(t *testing.T, job pipeline.Job, held fsm.CacheEntry, holderCPU int64, want fsm.NodeID) {
	t.Helper()
	l, fleet := newFakeLog(), Fleet{}
	l.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for id, cpu := range map[fsm.NodeID]int64{"n1": 4000, "n2": holderCPU} {
		l.mustPropose(t, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
			ID: id, Name: string(id), Incarnation: 1, Labels: map[string]string{"os": "linux", "arch": "amd64"},
			Capacity: pipeline.Resources{CPU: cpu, Memory: 1 << 30},
		}}})
		fleet[id] = Presence{Incarnation: 1, Connected: true}
	}

	held.Repo = "acme/api"
	held.Blob = fsm.Blob{Digest: "d", Size: 100, Holders: []fsm.NodeID{"n2"}}
	l.mustPropose(t, fsm.Command{SaveCache: &fsm.SaveCache{Entry: held}})

	job.Name = "test"
	job.Resources.CPU = 1000
	if place, _ := Plan(queueJob(t, l, job), fleet, time.Now()); len(place) != 1 || place[0].Node != want {
		t.Errorf("placed %+v, want node %s", place, want)
	}
}

// queueJob adds a build of main with one job, which n1 plans.
func queueJob(t *testing.T, l *fakeLog, job pipeline.Job) *fsm.State {
	t.Helper()
	commit := fsm.Commit{Repo: "acme/api", SHA: "a1", Ref: "refs/heads/main", Event: fsm.EventPush}
	if err := l.push(t.Context(), commit); err != nil {
		t.Fatal(err)
	}
	id := fsm.JobID{Build: 1}
	l.mustPropose(t, fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1", Incarnation: 1}})
	s, _ := l.Watch()
	plan, _ := s.Job(id)
	l.mustPropose(t, fsm.Command{FinishAttempt: &fsm.FinishAttempt{
		Ref:     fsm.AttemptRef{Job: id, N: 1, Token: plan.Attempts[0].Token},
		Outcome: fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}}},
	}})
	s, _ = l.Watch()
	return s
}
