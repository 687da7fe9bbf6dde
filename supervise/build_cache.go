package supervise

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/job/buildcache/cacheserver"
	"github.com/codepr/narwhal/internal/job/buildcache/goprog"
	"github.com/codepr/narwhal/internal/job/buildcache/packstore"
	"github.com/codepr/narwhal/internal/job/loopback"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/lib/display"
)

// buildCache is the state of a job's build cache.
type buildCache struct {
	open      func() *packstore.Store // opens store, unless it is open
	store     *packstore.Store        // nil until open is called
	server    *cacheserver.Server     // nil unless the job lists tools
	goProgram string                  // the value of GOCACHEPROG, or empty
	usage     []buildcache.ToolUsage  // set after the last step
	mounted   atomic.Int32            // packs

	actionsSccache cacheserver.SccacheDaemon // for an sccache that uses the cache service of actions
}

// serveBuildCache prepares the job's build cache. If the job lists no tools, only the cache service of actions opens it.
// The caller calls stop after the last step.
func (r *run) serveBuildCache(ctx context.Context) (stop func()) {
	c := &r.buildCache
	var dir string
	var err error
	if r.task.BuildCache != nil {
		dir, err = r.createBuildCacheDir()
	}

	cfg := packstore.Config{
		Node: r.node, In: r.node.In, Limit: r.task.CacheLimit, Secrets: r.mask, Printf: r.log.Printf, Dir: dir,
	}
	if r.createPackViewDir() {
		cfg.Mount = r.mountPack
		cfg.ViewDir = buildcache.ViewDir
	}
	c.open = sync.OnceValue(func() *packstore.Store {
		c.store = packstore.Open(ctx, cfg)
		return c.store
	})

	if spec := r.task.BuildCache; spec != nil {
		if err == nil {
			err = r.serveTools(ctx, spec, dir)
		}
		if err != nil {
			r.log.Printf("build cache: continuing without it: %v", err)
		}
	}

	return func() {
		if c.server != nil {
			c.server.Close()
		}
		if c.store != nil {
			c.usage = c.store.Close()
		}
		if n := c.mounted.Load(); n > 0 {
			r.log.Printf("build cache: mounted %s", display.Count(int(n), "part"))
		}
		for _, u := range c.usage {
			r.log.Printf("build cache of %s: %s", u.Tool, u.Summary())
		}
	}
}

// createPackViewDir reports whether the job can have views of packs. The directory tells that to package goprog.
func (r *run) createPackViewDir() bool {
	spec := r.task.BuildCache
	if r.views == nil || spec == nil || !slices.Contains(spec.Tools, buildcache.Go) {
		return false
	}
	return os.Mkdir(buildcache.ViewDir, 0o755) == nil && os.Chmod(buildcache.ViewDir, 0o755) == nil // Chmod overrides the umask
}

// mountPack implements packstore.Config.Mount. It returns nil if no view is offered, because that is no problem to report.
func (r *run) mountPack(ctx context.Context, staged, dir string) error {
	err := r.views.UnpackPack(ctx, staged, dir)
	if err == nil {
		r.buildCache.mounted.Add(1)
	}
	if errors.Is(err, views.ErrNotOffered) {
		return nil
	}
	return err
}

// serveTools starts the server for the tools that the job lists.
func (r *run) serveTools(ctx context.Context, spec *buildcache.Spec, dir string) (err error) {
	r.buildCache.server, err = cacheserver.Start(ctx, cacheserver.Config{
		Store: r.buildCache.open(), Tools: spec.Tools, Dir: dir, Mask: r.mask.Add,
	})
	if err != nil {
		return err
	}

	if slices.Contains(spec.Tools, buildcache.Go) && len(spec.Narwhal) > 0 {
		r.buildCache.goProgram = goprog.CommandLine(append(slices.Clone(spec.Narwhal), "supervise", "--go-cache", dir))
	}
	return nil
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

// runtimeTokenVariable reaches a script only if an action has exported it for a tool such as sccache.
const runtimeTokenVariable = "ACTIONS_RUNTIME_TOKEN"

// toolsEnv returns the variables that configure the tools of a process. layers has its other variables, as for mergeEnv.
func (r *run) toolsEnv(layers ...[]string) []string {
	own := slices.Concat(layers...)
	return append(r.hostToolsEnv(own), r.buildCacheEnv(own)...)
}

// buildCacheEnv returns the variables that direct the tools of a process with the variables own to the build cache.
func (r *run) buildCacheEnv(own []string) []string {
	getenv := func(name string) string { return lookupEnv(own, name) }

	if r.buildCache.server == nil {
		if getenv(runtimeTokenVariable) != "" {
			return loopback.BypassProxy(getenv)
		}
		return nil
	}

	env := r.buildCache.server.Env(getenv)
	if r.buildCache.goProgram != "" && !slices.ContainsFunc(own, goprog.SetsVariable) {
		env = append(env, goprog.Variable+"="+r.buildCache.goProgram)
	}
	return env
}
