package fsm

import (
	"reflect"
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/pipeline"
)

func TestPluginsGetNoSecretsOfANarrowerScope(t *testing.T) {
	plugin := func(name string, secrets ...string) pipeline.Step {
		return pipeline.Step{Name: name, Image: "plugins/s3", Plugin: &pipeline.Plugin{}, Secrets: secrets}
	}
	job := pipeline.Job{
		Name: "upload", Secrets: []string{"CLUSTER", "GROUP", "HTTPS_PROXY", "PLUGIN_USER", "VAULT"},
		Credentials: &credential.Spec{Vault: map[string]string{"VAULT": "kv/api#a"}},
		Steps:       []pipeline.Step{plugin("first", "KEY", "OWN"), plugin("own", "OWN"), plugin("not isolated")},
	}
	for owner, want := range map[string][]string{
		"": {"GROUP", "HTTPS_PROXY", "OWN", "VAULT"}, "acme/**": {"HTTPS_PROXY", "OWN", "VAULT"}, "acme/api": {"VAULT"},
	} {
		env, toPlugin := newIssuerEnv(t), &Restriction{Images: []string{"docker.io/plugins/s3"}}
		env.setKeyOf(owner, toPlugin)
		for _, s := range []Secret{
			{Name: "CLUSTER"}, {Name: "GROUP", Repo: "acme/**"}, {Name: "HTTPS_PROXY", Repo: "acme/api"},
			{Name: "PLUGIN_USER", Repo: "acme/api"}, {Name: "OWN", Repo: "acme/api", Restriction: toPlugin},
		} {
			s.Sealed, s.By = []byte("value"), "ann"
			env.must(Command{SetSecret: &SetSecret{Secret: s}})
		}
		g := env.JobGrant(env.plan(request(EventPush, mainRef, nil), atHead, job))
		if !reflect.DeepEqual(g.WithheldSecrets, map[int][]string{0: want, 1: {"VAULT"}}) || len(g.Withheld) != len(want)+1 {
			t.Errorf("secret of %q: got %v, want %v for the first step; withheld %v", owner, g.WithheldSecrets, want, g.Withheld)
		}
	}
}
