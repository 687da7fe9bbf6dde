package executor_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// engineImageRemover returns a function that removes the images that nodes on this host have built.
func engineImageRemover(t *testing.T) (remove func()) {
	c := engineClient(t)
	return func() {
		ctx := context.WithoutCancel(t.Context())
		built, err := c.ImageList(ctx, image.ListOptions{Filters: filters.NewArgs(filters.Arg("reference", "narwhal.invalid/engine"))})
		must(t, err)
		for _, found := range built {
			_, err := c.ImageRemove(ctx, found.ID, image.RemoveOptions{Force: true, PruneChildren: true})
			must(t, err)
		}
	}
}

func TestNodeBuildsTheEngineImageOnce(t *testing.T) {
	needs.Docker(t, "engine")
	const base = "debian:13-slim"
	c := engineClient(t)
	if _, err := c.ImageInspect(t.Context(), base); err != nil {
		must(t, c.ImageTag(t.Context(), "narwhal/debian:trixie", base))
		defer func() { _, _ = c.ImageRemove(t.Context(), base, image.RemoveOptions{}) }()
	}
	remove := engineImageRemover(t)
	remove()
	t.Cleanup(remove)

	h := newDocker(t, func(c *executor.DockerConfig) {
		c.Builder = &executor.BuilderConfig{EngineProxy: map[string]string{"http_proxy": os.Getenv("http_proxy")}}
	})
	for _, wantBuild := range []bool{true, false} {
		task := h.engineTask(t, "docker run --rm bb true")
		expect(t, h.run(t, task), fsm.Passed, "", "")
		if log := systemLog(t, task); strings.Contains(log, "building the image") != wantBuild {
			t.Errorf("want a build of the image: %t; the log:\n%s", wantBuild, log)
		}
	}
}
