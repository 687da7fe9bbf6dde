package executor_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// engineImageRemover returns a function that removes the images that nodes on this host have built.
func engineImageRemover(t *testing.T) (remove func()) {
	c := engineClient(t)
	return func() {
		ctx := context.WithoutCancel(t.Context())
		built, err := c.ImageList(ctx, client.ImageListOptions{
			Filters: make(client.Filters).Add("reference", "narwhal.invalid/engine"),
		})
		must(t, err)
		for _, found := range built.Items {
			_, err := c.ImageRemove(ctx, found.ID, client.ImageRemoveOptions{Force: true, PruneChildren: true})
			must(t, err)
		}
	}
}

func TestNodeBuildsTheEngineImageOnce(t *testing.T) {
	needs.Docker(t, "engine")
	const base = "debian:13-slim"
	c := engineClient(t)
	if _, err := c.ImageInspect(t.Context(), base); err != nil {
		_, err := c.ImageTag(t.Context(), client.ImageTagOptions{Source: "narwhal/debian:trixie", Target: base})
		must(t, err)
		defer func() { _, _ = c.ImageRemove(t.Context(), base, client.ImageRemoveOptions{}) }()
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
