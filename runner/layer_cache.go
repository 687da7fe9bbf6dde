package runner

import (
	"context"
	"runtime"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/cachekey"
	"github.com/codepr/narwhal/pipeline"
)

// fetchLayerCaches fetches the layer caches of the job's build steps, and returns the caches to save. They have the same
// scopes as other caches. Each scope holds only the latest layers.
func (at *archiveTransfer) fetchLayerCaches(ctx context.Context, t *executor.Task, logf logFunc) ([]pendingCache, error) {
	var save []pendingCache
	for _, c := range executor.LayerCaches(t.Work.Spec) {
		pending := pendingCache{Name: c.Name, Key: cachekey.Layers(runtime.GOARCH, c.Key), Scope: t.Work.Scopes[0],
			File: c.File, Replace: true}
		if _, err := at.fetchCache(ctx, t, pipeline.Cache{Paths: c.Paths}, pending, nil, logf); err != nil {
			return nil, err
		}
		save, t.Caches = append(save, pending), append(t.Caches, c)
	}
	return save, nil
}
