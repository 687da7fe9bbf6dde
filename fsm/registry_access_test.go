package fsm

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func newRegistryEnv(t *testing.T) trustEnv {
	env := newTrustEnv(t)
	env.must(Command{RaiseVersion: &RaiseVersion{Version: sinceOutputs}})
	env.must(Command{ChangeSettings: &ChangeSettings{By: "ann", Set: []SettingValue{{Name: CapabilitiesSetting, Value: "image-build"}}}})
	for _, secret := range []Secret{
		{Repo: "acme/api", Name: RegistrySecret("docker.io"), Restriction: env.restriction("main")},
		{Name: RegistrySecret("docker.io")},
		{Repo: "acme/**", Name: RegistrySecret("open.example")},
		{Repo: "acme/web", Name: RegistrySecret("other.example")},
		{Repo: "acme/api", Name: "TOKEN"},
	} {
		secret.Sealed, secret.By = []byte("sealed"), "ann"
		env.must(Command{SetSecret: &SetSecret{Secret: secret}})
	}
	return env
}

func imageJob(tag string, push bool, skip string) pipeline.Job {
	return pipeline.Job{Name: "image", Steps: []pipeline.Step{
		{Name: "image", Skip: skip, Build: &pipeline.ImageBuild{Tags: []string{tag}, Push: push}},
	}}
}

func TestRegistryHosts(t *testing.T) {
	if got := newRegistryEnv(t).RegistryHosts("acme/api"); !slices.Equal(got, []string{"docker.io", "open.example"}) {
		t.Errorf("got %q", got)
	}
}

func TestRestrictedPush(t *testing.T) {
	const branch, refused = "refs/heads/fix", "pushing to docker.io is restricted to refs/heads/main"
	for name, c := range map[string]struct {
		ref          string
		verification *RefVerification
		job          pipeline.Job
		refusal      string
	}{
		"allowed ref":       {mainRef, atHead, imageJob("acme/api:1", true, ""), ""},
		"not on the ref":    {mainRef, notOnRef, imageJob("acme/api:1", true, ""), refused},
		"other ref":         {branch, atHead, imageJob("acme/api:1", true, ""), refused},
		"alias of the host": {branch, atHead, imageJob("index.docker.io/acme/api:1", true, ""), refused},
		"no push":           {branch, atHead, imageJob("acme/api:1", false, ""), ""},
		"skipped step":      {branch, atHead, imageJob("acme/api:1", true, "when"), ""},
		"other registry":    {branch, atHead, imageJob("open.example/api:1", true, ""), ""},
	} {
		t.Run(name, func(t *testing.T) {
			env := newRegistryEnv(t)
			_, j := env.plan(request(EventPush, c.ref, nil), c.verification, c.job)
			env.wantRefusal(j, c.refusal)
		})
	}
}

// A shell could change the image before it is pushed.
func TestRestrictedPushLimitsShells(t *testing.T) {
	env := newRegistryEnv(t)
	b, j := env.plan(request(EventPush, mainRef, nil), atHead, imageJob("acme/api:1", true, ""))
	if restrictions, privileged := env.policy().privileges(b, j); !privileged || len(restrictions) != 1 {
		t.Errorf("the job has the restrictions %v, and privileged is %v", restrictions, privileged)
	}
}
