package sched

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestOnlyWorkersOfABuildOfferItAnEngine(t *testing.T) {
	b := &fsm.Build{Commit: fsm.Commit{Repo: "acme/api", Ref: "refs/heads/topic", Event: fsm.EventPush}}
	for name, tt := range map[string]struct {
		level fsm.TrustLevel
		repos []string
		want  bool
	}{
		"its level":          {fsm.TrustRepository, []string{"acme/*"}, true},
		"forks":              {fsm.TrustFork, nil, false},
		"another repository": {fsm.TrustRepository, []string{"acme/web"}, false},
	} {
		docker := pipeline.Allowlist{"docker"}
		token := &fsm.WorkerToken{Digest: make([]byte, 32), Name: "t", Trust: []fsm.TrustLevel{tt.level}, Repos: tt.repos, Allow: docker}
		s, results := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{
			{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
			{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: token}},
			{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "worker_1", Allow: docker, Worker: &fsm.Worker{Token: token.ID()}}}},
		})
		if got := offers(s, b, pipeline.CapDocker); got != tt.want || results[2].Err != nil {
			t.Errorf("%s: got %t, %v", name, got, results[2].Err)
		}
	}
}
