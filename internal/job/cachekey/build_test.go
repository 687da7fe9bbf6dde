package cachekey

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestJobsThatShareABuildCache(t *testing.T) {
	base := ForBuildCache("amd64", &pipeline.Job{Name: "build", Image: "go"})
	for name, c := range map[string]struct {
		job    pipeline.Job
		shares bool
	}{
		"same image": {pipeline.Job{Steps: []pipeline.Step{{Image: "go"}}}, true},
		"plugin":     {pipeline.Job{Steps: []pipeline.Step{{Image: "chat", Plugin: &pipeline.Plugin{}}}}, true},
		"step image": {pipeline.Job{Steps: []pipeline.Step{{Image: "alpine"}}}, false},
		"service":    {pipeline.Job{Services: []pipeline.Service{{Image: "postgres:17"}}}, false},
	} {
		c.job.Name, c.job.Image = name, "go"
		if keys := ForBuildCache("amd64", &c.job); (keys.Indexes == base.Indexes) != c.shares || keys.OwnIndexes == base.OwnIndexes {
			t.Errorf("%s: the keys are %v, and those of the first job %v", name, keys, base)
		}
	}
}
