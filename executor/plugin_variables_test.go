package executor

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

func TestVariablesOfAnIsolatedPlugin(t *testing.T) {
	for name, c := range map[string]struct {
		work link.Work
		want bool
	}{
		"granted":      {link.Work{PackageScope: "protected:acme/api", PluginVariables: []string{"PROXY"}}, true},
		"withheld":     {link.Work{PackageScope: "protected:acme/api"}, false},
		"older leader": {link.Work{}, true},
	} {
		c.work.Variables = map[string]string{"PROXY": "proxy"}
		c.work.Spec = &pipeline.Job{Steps: []pipeline.Step{{Plugin: &pipeline.Plugin{}}}}
		env := isolate(Task{Work: c.work}, &supervise.Task{Steps: make([]supervise.Step, 1)}, 0, nil).Task.Env
		if slices.Contains(env, "PROXY=proxy") != c.want {
			t.Errorf("%s: the plugin gets %v", name, env)
		}
	}
}

func TestIsolatedPluginGetsNoWithheldSecrets(t *testing.T) {
	spec := &pipeline.Job{Steps: []pipeline.Step{{Plugin: &pipeline.Plugin{}}}}
	task := Task{Work: link.Work{Spec: spec, WithheldSecrets: map[int][]string{0: {"HTTPS_PROXY"}}}}
	steps := []supervise.Step{{Secrets: []string{"HTTPS_PROXY", "KEY"}}}
	if got := isolate(task, &supervise.Task{Steps: steps}, 0, nil).Step.Secrets; !slices.Equal(got, []string{"KEY"}) {
		t.Errorf("the plugin gets the variables %q", got)
	}
}
