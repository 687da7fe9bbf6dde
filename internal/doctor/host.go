package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/gitversion"
	"github.com/codepr/narwhal/runner"
)

// Host describes how a node runs, or would run, on this host.
type Host struct {
	DataDir    string           // need not exist yet
	DiskHigh   runner.Watermark // --disk-high
	Executor   string           // "docker" or "process"; empty for a witness, which needs neither git nor an engine
	DockerHost string           // empty for the default socket
	Binary     string           // path of the narwhal executable
	// Builder is nil unless the node allows image builds.
	Builder *executor.BuilderConfig
	// AllowsEngine reports whether the node allows the capability engine.
	AllowsEngine bool
	// CheckViews returns the reason why the node's jobs unpack their caches, or nil. It is nil without a node that runs jobs.
	CheckViews func(context.Context) error
	// Cluster and Node identify the owner of the containers that the checks create.
	Cluster string
	Node    fsm.NodeID
}

// Check runs the checks that need no cluster.
func (h Host) Check(ctx context.Context) (findings []api.Finding) {
	dir := nearestExisting(h.DataDir)
	var builder, privateEngine, views []api.Finding
	var wg sync.WaitGroup
	wg.Go(func() { builder = h.checkBuilder(ctx) })
	wg.Go(func() { privateEngine = h.checkPrivateEngine(ctx, dir) })
	wg.Go(func() { views = h.checkViews(ctx) })
	if h.Executor != "" {
		findings = append([]api.Finding{checkGit()}, h.checkEngine(ctx, dir)...)
	}
	wg.Wait()
	return slices.Concat(findings, privateEngine, views, builder, []api.Finding{h.checkDisk(dir)}, checkClockSync())
}

// nearestExisting returns dir, or the ancestor in which a node would create it.
func nearestExisting(dir string) string {
	for {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

func checkGit() api.Finding {
	git, err := gitversion.Find()
	if err != nil {
		return failure("git", "install a current git, in the PATH of the node", "%v", err)
	}
	return ok("git", "git %d.%d at %s", git.Major, git.Minor, git.Path)
}

func (h Host) checkEngine(ctx context.Context, dir string) []api.Finding {
	if h.Executor == "process" {
		return append([]api.Finding{warning("engine", "use --executor docker, unless you trust everyone who can push",
			"steps run as processes on the host, without isolation")}, engineFindings(executor.CheckProcess(ctx))...)
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	engine, err := executor.Detect(ctx, h.DockerHost)
	if err != nil {
		return []api.Finding{failure("engine",
			"start Docker and let the node's user access its socket, or name another socket with --docker-socket",
			"%v", err)}
	}
	warnings, err := executor.CheckEngine(ctx, h.DockerHost, h.Binary, dir)
	if err != nil {
		return []api.Finding{failure("engine",
			"use an engine on this host that can read the narwhal executable and --data-dir", "%v", err)}
	}
	findings := []api.Finding{ok("engine", "engine %s responds and can mount the data directory", engine.Version)}
	return slices.Concat(findings, engineFindings(warnings), h.checkEngineDisks(engine.StorageDirs(ctx), dir))
}

// engineFindings returns a finding for each of an executor's warnings.
func engineFindings(warnings executor.EngineWarnings) (findings []api.Finding) {
	for _, text := range warnings.Texts() {
		message, fix, _ := strings.Cut(text, "; ")
		findings = append(findings, warning("engine", fix, "%s", message))
	}
	return findings
}
