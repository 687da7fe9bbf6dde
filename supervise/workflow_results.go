package supervise

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/reportfinder"
	"github.com/codepr/narwhal/internal/workflow/nativeartifact"
	"github.com/codepr/narwhal/internal/workflow/nativedocker"
	"github.com/codepr/narwhal/internal/workflow/results"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/internal/workflow/toolcache"
)

// actionServices provides the caches, the artifacts and the tool cache to the JavaScript actions of a workflow's job.
type actionServices struct {
	config  results.Config
	tools   *toolcache.Cache
	reports *reportfinder.Finder // may be nil

	running runningActions

	mu     sync.Mutex
	server *results.Server // nil until the first action runs
}

// newActionServices prepares the tool cache. The caller must call close.
func (r *run) newActionServices() *actionServices {
	job, _ := fsm.ParseJobID(r.task.Job) // without an ID, there are no other jobs
	s := &actionServices{
		config: results.Config{
			Node: r.node, Seq: job.Seq, CacheLimit: r.task.CacheLimit, ArtifactsLimit: r.task.ArtifactsLimit,
			DeclaredNames: r.task.Artifacts.names(), ArtifactClients: r.task.runtime().ArtifactClients,
			Mask: r.mask.Add, Warnf: r.warnf, Packs: func() results.Packs { return r.buildCache.open() },
		},
		tools: &toolcache.Cache{
			Dir: r.task.runtime().ToolCache, Node: r.node, DirVaries: !r.host.inContainer(), Limit: r.task.CacheLimit,
			Printf: r.log.Printf, Unpack: r.restoreCache,
		},
	}
	s.config.Extract = func(ctx context.Context, key, file string) []byte {
		if !s.running.areLocal() {
			return nil
		}
		return r.extractCache(ctx, key, file)
	}
	if dir, err := filepath.Abs(r.dir); err == nil && s.tools.DirVaries {
		s.config.Paths = &results.JobPaths{Dir: dir, Workspace: r.task.Dir, Home: lookupEnv(r.host.env, "HOME")}
	}
	if r.reports != nil {
		s.reports = r.reports
		s.config.Uploading = r.reports.Uploading
		s.config.Downloading = r.reports.Downloading
	}

	err := os.MkdirAll(s.tools.Dir, 0o755)
	if err == nil && s.tools.Dir != toolcache.StandardDir {
		err = s.tools.Seed(toolcache.StandardDir)
	}
	if err != nil {
		r.log.Printf("cannot prepare the tool cache: %v", err)
	}
	return s
}

// beforeAction is steps.Hooks.Action.
func (s *actionServices) beforeAction(
	ctx context.Context, uses string, env []string, main bool,
) (extra []string, after func(), err error) {
	server, err := s.start(ctx)
	if err != nil {
		return nil, nil, err
	}
	after = func() {}
	if main {
		after = s.tools.Restore(ctx, uses, env)
	}
	if main && s.reports != nil && reportfinder.Restores(uses) {
		saveTools, restored := after, s.reports.Restoring()
		after = func() {
			restored()
			saveTools()
		}
	}

	extra = server.Env(uses, func(name string) string { return lookupEnv(env, name) })
	if changed := nativedocker.WithoutGitHubCache(uses, env); main && changed != nil { // only that stage builds
		s.tools.Printf("the cache type=gha is not used, because BuildKit cannot reach it; use type=registry")
		extra = append(extra, changed...)
	}
	return extra, s.running.add(main, after), nil
}

// runArtifactStep is steps.Hooks.Native for upload-artifact and download-artifact.
func (s *actionServices) runArtifactStep(ctx context.Context, step *steps.NativeStep) (handled bool, err error) {
	if !nativeartifact.Knows(step.Uses) {
		return false, nil
	}

	server, err := s.start(ctx)
	if err != nil {
		return false, err
	}
	if s.reports != nil && reportfinder.Restores(step.Uses) {
		defer s.reports.Restoring()()
	}
	return nativeartifact.Run(ctx, server, step)
}

func (s *actionServices) start(ctx context.Context) (server *results.Server, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server == nil {
		s.server, err = results.Start(ctx, s.config)
	}
	return s.server, err
}

func (s *actionServices) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server != nil {
		s.server.Close()
	}
}

// names returns the names that the artifacts have beside uploads. a may be nil.
func (a *Artifacts) names() (names []string) {
	if a == nil {
		return nil
	}

	for _, subset := range append(a.subsets(true), a.subsets(false)...) {
		names = append(names, cmp.Or(subset.Name, channel.DeclaredName))
	}
	return names
}
