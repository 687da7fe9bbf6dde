package sched

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

func TestRunsOnSelectsAMD64OnlyIfItCanRunTheBuild(t *testing.T) {
	arch := func(name string) map[string]string { return map[string]string{"arch": name} }
	member := func(name string, planOnly bool) fsm.Command {
		return fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "other", Labels: arch(name), PlanOnly: planOnly}}}
	}
	own := []fsm.TrustLevel{fsm.TrustProtected, fsm.TrustRepository}
	pool := func(name string, levels ...fsm.TrustLevel) fsm.Command {
		return fsm.Command{SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{{
			Name: "ci", Labels: arch(name), Trust: levels, Executor: "docker", Max: 1,
			Size: pipeline.Resources{CPU: 1000, Memory: 1 << 30},
		}}}}
	}
	worker := func(levels ...fsm.TrustLevel) []fsm.Command {
		token := workerToken("ci", levels...)
		token.SingleUse = true
		n := token.Registration(fsm.Node{ID: "worker_1", Labels: arch("amd64")})
		use := &fsm.ChangeWorkerToken{Use: token.ID(), Worker: n.ID}
		return []fsm.Command{addToken(token), {ChangeWorkerToken: use}, {UpsertNode: &fsm.UpsertNode{Node: n}}}
	}
	for name, tt := range map[string]struct {
		commands []fsm.Command
		want     bool
	}{
		"a member":                {[]fsm.Command{member("amd64", false)}, true},
		"a member that plans":     {[]fsm.Command{member("amd64", true), pool("arm64", own...)}, false},
		"a pool without machines": {[]fsm.Command{member("arm64", false), pool("amd64", own...)}, true},
		"a pool for forks":        {[]fsm.Command{pool("amd64", fsm.TrustFork)}, false},
		"a worker":                {worker(own...), true},
		"a worker for forks":      {worker(fsm.TrustFork), false},
	} {
		f := newFilteredBranch(t, unusedJobs)
		workflows := []fsm.SettingValue{{Name: settings.Workflows, Value: "true"}}
		f.apply(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: workflows}})
		for _, command := range tt.commands {
			f.apply(command)
		}
		plan := fsm.AttemptRef{Job: fsm.JobID{Build: f.commit("a")}}
		if got := Work(f.s, plan).Workflow.Runners.AMD64; got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
