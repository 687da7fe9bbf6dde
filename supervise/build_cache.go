package supervise

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/job/buildcache/cacheserver"
	"github.com/codepr/narwhal/internal/job/buildcache/goprog"
	"github.com/codepr/narwhal/internal/job/buildcache/packstore"
)

// buildCache is the state of a job's build cache. The zero value is that of a job without one.
type buildCache struct {
	server    *cacheserver.Server
	goProgram string                 // the value of GOCACHEPROG, or empty
	usage     []buildcache.ToolUsage // set after the last step
}

// serveBuildCache starts the job's build cache, if it has one. If that fails, the job runs without it. The caller calls
// stop after the last step.
func (r *run) serveBuildCache(ctx context.Context) (stop func()) {
	spec := r.task.BuildCache
	if spec == nil {
		return func() {}
	}
	store := packstore.Open(ctx, packstore.Config{
		Node: r.node, In: r.node.In, Limit: r.task.CacheLimit, Secrets: r.mask, Printf: r.log.Printf,
	})
	dir, err := r.createBuildCacheDir()
	if err == nil {
		r.buildCache.server, err = cacheserver.Start(ctx, cacheserver.Config{
			Store: store, Tools: spec.Tools, Dir: dir, Mask: r.mask.Add,
		})
	}
	if err != nil {
		store.Close()
		r.log.Printf("build cache: continuing without it: %v", err)
		return func() {}
	}
	if slices.Contains(spec.Tools, buildcache.Go) && len(spec.Narwhal) > 0 {
		r.buildCache.goProgram = goprog.CommandLine(append(slices.Clone(spec.Narwhal), "supervise", "--go-cache", dir))
	}
	return func() {
		r.buildCache.server.Close()
		r.buildCache.usage = store.Close()
		for _, u := range r.buildCache.usage {
			r.log.Printf("build cache of %s: %s", u.Tool, u.Summary())
		}
	}
}

// createBuildCacheDir creates a directory that all of the job's containers and users can write.
func (r *run) createBuildCacheDir() (string, error) {
	parent, err := r.valueFilesDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(parent, "build-cache")
	if err := errors.Join(os.Mkdir(dir, 0o777), os.Chmod(dir, 0o777)); err != nil { // Chmod overrides the umask
		return "", err
	}
	return dir, goprog.Prepare(dir, lookupEnv(r.task.Env, "NARWHAL_JOB_NAME"))
}

// buildCacheEnv returns the variables that direct the tools of a process to the build cache. layers has its other
// variables, as for mergeEnv.
func (r *run) buildCacheEnv(layers ...[]string) []string {
	if r.buildCache.server == nil {
		return nil
	}
	own := slices.Concat(layers...)
	env := r.buildCache.server.Env(func(name string) string { return lookupEnv(own, name) })
	if r.buildCache.goProgram != "" && !slices.ContainsFunc(own, goprog.SetsVariable) {
		env = append(env, goprog.Variable+"="+r.buildCache.goProgram)
	}
	return env
}
