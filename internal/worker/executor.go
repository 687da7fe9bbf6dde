package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/gitversion"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// EngineTimeout limits Docker calls that delay nothing else. It is generous because a busy engine responds slowly.
const EngineTimeout = 20 * time.Second

// CheckHost returns an error if this host cannot run jobs, and otherwise the executor's warnings. It may change
// cfg.Binary. Call it before joining a cluster.
func CheckHost(ctx context.Context, cfg *ExecutorConfig, dataDir string, log *slog.Logger) (w executor.EngineWarnings, err error) {
	if err := CheckTools(ctx, *cfg); err != nil {
		return 0, err
	}
	if cfg.Kind != Docker {
		if w, err = executor.PrepareProcess(ctx); err != nil {
			log.Warn("cannot create cgroups for jobs", "error", err)
		}
		return w, nil
	}
	if cfg.CopyBinary {
		if cfg.Binary, err = CopyBinary(cfg.Binary, dataDir); err != nil {
			return 0, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, EngineTimeout)
	defer cancel()
	return executor.CheckEngine(ctx, cfg.Host, cfg.Binary, dataDir)
}

// CheckTools returns an error if a program that jobs need is missing: git, the Docker engine or nft.
func CheckTools(ctx context.Context, cfg ExecutorConfig) error {
	if _, err := gitversion.Find(); err != nil {
		return fmt.Errorf("git is needed on every node that runs jobs: %w", err)
	}
	if cfg.Kind != Docker {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	engine, err := executor.Detect(ctx, cfg.Host)
	if err != nil {
		return fmt.Errorf("%w; start Docker, or use --executor process to run steps without isolation", err)
	}
	if !cfg.RequireFirewall {
		return nil
	}
	if err := executor.CheckFirewall(ctx, engine); err != nil {
		return fmt.Errorf("--job-firewall: %w; the firewall requires root and the nft program; "+
			"without this flag the node starts, but its jobs can reach other nodes' ports", err)
	}
	return nil
}

type closableExecutor interface {
	executor.Executor
	io.Closer
}

func newExecutor(
	cfg Config, node Node, capacity pipeline.Resources, deps Deps, log *slog.Logger,
) (closableExecutor, error) {
	id, e := fsm.NodeID(node.Identity.NodeID), cfg.Executor
	if e.Kind == Process {
		return executor.NewProcess(executor.ProcessConfig{
			Node: id, Binary: e.Binary, Grace: cfg.StopGrace, LogLimit: node.LogLimit, Pids: e.MaxProcesses,
			Attempts: filepath.Join(node.DataDir, "attempts"), Lease: filepath.Join(node.DataDir, supervise.LeaseFile),
			CPU: capacity.CPU, Home: e.Home, Env: e.Env,
		}, log), nil
	}
	if !e.ShareImages {
		deps.ImagePeers = nil
	}
	return executor.NewDocker(executor.DockerConfig{
		Node: id, Binary: e.Binary, Grace: cfg.StopGrace, LogLimit: node.LogLimit, Pids: e.MaxProcesses,
		Host: e.Host, Cluster: node.Identity.ClusterID, Dir: node.DataDir, Standalone: e.Standalone,
		Builder: &e.Builder, Allow: &cfg.Allow,
		PullPolicy: e.Pull, SignIn: cmp.Or(e.LoginCommand, "narwhal registry set"), ServicePool: e.Networks,
		Warm: e.WarmContainers, WarmDir: filepath.Join(node.DataDir, "warm"), Offer: capacity, Tracer: deps.DockerTracer,
		Peers: deps.ImagePeers, PackageExpiry: e.PackageExpiry, NewNamespaces: e.NewNamespaces, Views: e.Views,
	}, log)
}

// CheckViews returns the reason why jobs unpack their caches instead of mounting them, or nil.
func (w *Worker) CheckViews(ctx context.Context) error {
	docker, ok := w.Docker()
	switch {
	case !ok:
		return errors.New("jobs run without containers")
	case docker.Views() == nil:
		return errors.New("--mount-caches is off")
	}
	return docker.Views().Check(ctx)
}

// probe returns the value of runner.Config.Probe. A local run has none, because its user expects an error at once.
func (w *Worker) probe(cfg Config) func(context.Context) error {
	if cfg.Executor.Standalone {
		return nil
	}

	return func(ctx context.Context) error {
		if docker, ok := w.Docker(); ok && !cfg.PlanOnly {
			if err := docker.Probe(ctx); err != nil {
				return err
			}
		}

		if _, err := gitversion.Find(); err != nil {
			return fmt.Errorf("git does not work: %w", err)
		}
		return nil
	}
}
