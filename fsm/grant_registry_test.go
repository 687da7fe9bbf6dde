package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func newRegistryEnv(t *testing.T) trustEnv {
	env := newTrustEnv(t)
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Outputs}})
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

// The jobs that run first must already have the caches and shells of a privileged build, because their artifacts and
// outputs reach the jobs that are added later.
func TestPrivilegesOfJobsThatAreAddedLater(t *testing.T) {
	deferred := func(steps ...pipeline.Step) pipeline.Job {
		return pipeline.Job{Name: "later", Deferred: &pipeline.Deferred{Job: "later"}, Steps: steps}
	}
	unknownTags := pipeline.Step{Build: &pipeline.ImageBuild{Push: true}}
	unknownImage := pipeline.Step{Plugin: &pipeline.Plugin{SecretSettings: map[string]string{"PLUGIN_KEY": "KEY"}}}
	generator := pipeline.Job{Name: "generator", Generate: &pipeline.Generate{Allow: []string{"image-build", "image-push"}}}
	for name, c := range map[string]struct {
		ref  string
		job  pipeline.Job
		want bool
	}{
		"tags from an output":              {mainRef, deferred(unknownTags), true},
		"tags from an output, other ref":   {"refs/heads/fix", deferred(unknownTags), false},
		"generated image build":            {mainRef, generator, true},
		"generated image build, other ref": {"refs/heads/fix", generator, false},
		"plugin image from an output":      {mainRef, deferred(unknownImage), true},
		"step that an output may skip":     {mainRef, deferred(unknownTags, pipeline.Step{Secrets: []string{"TAGS"}}), true},
		"no image build":                   {mainRef, deferred(pipeline.Step{}), false},
	} {
		t.Run(name, func(t *testing.T) {
			env := newRegistryEnv(t)
			forPlugin, forTags := env.restriction("main"), setKey(env.restriction("v*"))
			forPlugin.Images, forTags.SetSecret.Secret.Name = []string{"docker.io/plugins/s3"}, "TAGS"
			env.must(setKey(forPlugin))
			env.must(forTags)
			c.job.Needs = []string{"first"}
			b, first := env.plan(request(EventPush, c.ref, nil), atHead, pipeline.Job{Name: "first"}, c.job)
			if got := env.ShellRestriction(b, first); strings.Contains(got, "job "+c.job.Name) != c.want {
				t.Errorf("the restriction is %q", got)
			}
		})
	}
}
