package executor

import (
	"context"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/job/imagebuild"
)

// engineWithImages is an engine that has the named images.
type engineWithImages struct {
	client.ImageAPIClient
	names []string
}

func (e engineWithImages) ImageInspect(_ context.Context, name string, _ ...client.ImageInspectOption) (client.ImageInspectResult, error) {
	if !slices.Contains(e.names, name) {
		return client.ImageInspectResult{}, errdefs.ErrNotFound
	}
	return client.ImageInspectResult{}, nil
}

func TestNodeKeepsTheBuilderOfTheLastRelease(t *testing.T) {
	const current, former = imagebuild.DefaultImage, "quay.io/buildah/stable:v1.43.2"
	for _, c := range []struct {
		flag    string
		present []string
		want    string
	}{
		{current, nil, current},
		{current, []string{former}, former},
		{current, []string{former, current}, current},
		{"own/builder", []string{former}, "own/builder"},
	} {
		if got := (BuilderConfig{Image: c.flag}).imageOn(t.Context(), engineWithImages{names: c.present}); got != c.want {
			t.Errorf("with %s and the images %v, the builder is %s, want %s", c.flag, c.present, got, c.want)
		}
	}
}
