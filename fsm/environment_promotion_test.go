package fsm

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestPromotionAfterARefusedJobIsAnErrorIfAnotherRefIsAhead(t *testing.T) {
	stages := pipeline.Job{Name: "stage", Environment: "staging"}
	promotes := changed(deploys, func(j *pipeline.Job) { j.Needs = []string{"stage"} })

	for _, tt := range []struct {
		ref, ahead string
		want       Status
	}{
		{"main", "develop", Errored},
		{"v1", "main", Errored},
		{"v1", "v2", Canceled},
	} {
		env := newRollbackEnv(t, StateVersion)
		env.must(Command{SetEnvironment: &SetEnvironment{Repo: "acme/api", Name: "staging", By: "ann"}})
		env.run(env.push(tt.ahead, "ab", stages), Passed)
		env.wantStatus(env.push(tt.ref, "a", stages, promotes), tt.want)
	}
}

func TestRefusedTagOfAnotherPackageIsAnError(t *testing.T) {
	for _, tt := range []struct {
		tag, deployed string
		want          Status
	}{
		{"vault@1.0", "viewer@1.0", Errored},
		{"v2-client/v1.0", "v2-server/v1.0", Errored},
		{"vault-1.0", "viewer-1.0", Errored},
		{"vault@1.0", "vault@2.0", Canceled},
		{"v1.9-rc1", "v2.0", Canceled},
	} {
		env := newRollbackEnv(t, StateVersion)
		env.deploy(tt.deployed, "ab")
		env.wantStatus(env.push(tt.tag, "a", deploys), tt.want)
	}
}

func TestLaterTagOfAnOlderCommitIsAnError(t *testing.T) {
	for _, tt := range []struct {
		deployed, tag string
		want          Status
	}{
		{"v1.9", "v1.10", Errored},
		{"v2", "v2", Errored},
		{"v2-rc2", "v2", Errored},
		{"v2", "v2-rc2", Canceled},
		{"v1.10", "v1.9", Canceled},
		{"main", "v1", Canceled},
	} {
		env := newRollbackEnv(t, StateVersion)
		env.deploy(tt.deployed, "ab")
		env.wantStatus(env.push(tt.tag, "a", deploys), tt.want)
	}
}
