package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/gitversion"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/secret"
	"github.com/codepr/narwhal/supervise"
)

var _ runner.Refresher = (*checkout.Mirrors)(nil)

// workshop is where jobs are run: the runner and what it works with.
type workshop struct {
	*runner.Runner
	mirrors  *checkout.Mirrors
	executor io.Closer
	clearUp  time.Duration // surroundings'
	log      *slog.Logger
}

// surroundings are what a workshop reaches outside of this machine's disk and
// engine.
type surroundings struct {
	calls   trace.TracerProvider                    // is told of each call to the Docker engine; nil for nobody
	parent  func(job fsm.JobID, attempt int) string // runner.Config's TraceParent
	leader  runner.Leader
	bundles checkout.BundleSource
	home    string // checkout.Config's
	secrets *secret.Box
	blobs   runner.Blobs
	copies  runner.Copies
	sealed  fileStore
	// secretHelp is runner.Config's.
	secretHelp func(name, repo string) string
	caches     runner.Caches
	// full is told whether this node's disk is; nil tells nobody.
	full func(full bool)
	// hangs and others are runner.Config's.
	hangs  func(hangs bool)
	others func() bool
	// use is told how busy the machine is; nil tells nobody.
	use func(link.Load)
	// silent is told which nodes the leader does not hear; nil tells nobody.
	silent func(map[fsm.NodeID]time.Duration)
	// clearUp is how long the Docker engine is waited for at the end: what it has not removed
	// by then is left to the next start.
	clearUp time.Duration
	// adjust changes what a plan brought; nil leaves it.
	adjust func(context.Context, *pipeline.Pipeline) error
}

func newWorkshop(cfg nodeConfig, id cluster.Identity, around surroundings, log *slog.Logger) (*workshop, error) {
	capacity, err := cfg.capacity()
	if err != nil {
		return nil, err
	}
	labels, err := cfg.labelMap()
	if err != nil {
		return nil, err
	}
	w := &workshop{log: log, clearUp: around.clearUp}
	mirrors := checkout.Config{
		Dir: filepath.Join(cfg.dataDir, "mirrors"), Protocols: cfg.protocols, SubmoduleHosts: cfg.submoduleHosts,
		Bundles: around.bundles, Home: around.home, Env: checkout.Environment(os.Getenv),
	}
	if cfg.gitFile != "" {
		credentials, err := openGitCredentials(cfg.gitFile, log)
		if err != nil {
			return nil, fmt.Errorf("--git-credentials-file: %w", err)
		}
		mirrors.Credentials = credentials.find
	}
	w.mirrors, err = checkout.Open(mirrors, log)
	if err != nil {
		return nil, err
	}
	exec, err := newExecutor(cfg, id, capacity, around.calls, log)
	if err != nil {
		w.Close()
		return nil, err
	}
	w.executor = exec
	lease := cfg.lost * 4 / 5
	w.Runner, err = runner.New(runner.Config{
		Dir: cfg.dataDir, Cluster: id.ClusterID, URL: cfg.url, TraceParent: around.parent, DefaultImage: cfg.defaultImage,
		Node: fsm.Node{
			ID: fsm.NodeID(id.NodeID), Name: cfg.name, Incarnation: id.Incarnation, Capacity: capacity,
			Labels: runner.Labels(cfg.name, labels), Executor: exec.Name(), Version: version,
		},
		Leader: around.leader, Checkout: w.mirrors, Executor: exec, Load: around.telling(runner.Sampler(cfg.dataDir)), Log: log,
		Boot: supervise.Boot(), LeaveRunning: exec.Name() == "docker",
		Beat: min(link.DefaultBeat, cfg.suspect/3), Lease: lease, FenceGrace: cfg.lost / 10, Lost: cfg.lost, Grace: cfg.grace, KeepFailed: cfg.keepFailed,
		LogBytes: cfg.keepBytes, Unseal: around.secrets.Open, SecretHelp: around.secretHelp, Blobs: around.blobs, Copies: around.copies, LogAge: cfg.keepLogsFor, Caches: around.caches, Adjust: around.adjust,
		Marks: cfg.marks, Full: around.full, Hangs: around.hangs, Others: around.others, Silent: around.silent, Shelves: w.shelves(around),
	})
	if err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// anExecutor is one of package executor's, with its end.
type anExecutor interface {
	executor.Executor
	io.Closer
}

// haveTools finds what running jobs takes. It is asked before the node joins: one that
// can't work is not to be a member.
func haveTools(ctx context.Context, cfg nodeConfig) error {
	if cfg.voterOnly {
		return nil
	}
	if _, err := gitversion.Find(); err != nil {
		return fmt.Errorf("git is needed on every node that runs jobs: %w", err)
	}
	if cfg.executor != "docker" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	engine, err := executor.Detect(ctx, cfg.dockerHost())
	if err != nil {
		return fmt.Errorf("%w; start Docker, or give --executor process to run steps without isolation", err)
	}
	if !cfg.mustFirewall {
		return nil
	}
	if err := executor.CanKeepOff(ctx, engine); err != nil {
		return fmt.Errorf("--job-firewall: %w; it takes root and the program nft; without the flag the node starts, and its jobs reach other nodes' ports", err)
	}
	return nil
}

// dockerHost is the engine's address; empty for the usual one.
func (c *nodeConfig) dockerHost() string {
	if c.dockerSocket == "" {
		return c.engineHost
	}
	return "unix://" + c.dockerSocket
}

func newExecutor(cfg nodeConfig, id cluster.Identity, capacity pipeline.Resources, calls trace.TracerProvider, log *slog.Logger) (anExecutor, error) {
	node := fsm.NodeID(id.NodeID)
	binary, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	if cfg.executor == "process" {
		return executor.NewProcess(executor.ProcessConfig{
			Node: node, Attempts: filepath.Join(cfg.dataDir, "attempts"), Grace: cfg.grace, LogLimit: cfg.logBytes,
			Pids: cfg.jobProcesses, Binary: binary, Lease: filepath.Join(cfg.dataDir, supervise.LeaseFile),
		}, log), nil
	}
	return executor.NewDocker(executor.DockerConfig{
		Host:   cfg.dockerHost(),
		Binary: binary, Cluster: id.ClusterID, Node: node, Dir: cfg.dataDir, Grace: cfg.grace, LogLimit: cfg.logBytes,
		PullPolicy: executor.PullPolicy(cfg.pull), SignIn: cmp.Or(cfg.signIn, "narwhal registry set"), ServicePool: cfg.servicePool, Pids: cfg.jobProcesses,
		Warm: cfg.warm, WarmDir: filepath.Join(cfg.dataDir, "warm"), Offer: capacity, Tracer: calls,
		Standalone: cfg.standalone,
	}, log)
}

const (
	// enginePatience is how long the engine is waited for where nothing else waits: one that
	// is busy takes its time.
	enginePatience = 20 * time.Second

	// nodeClearUp is short: jobs that live on count as lost when the next narwhal comes late.
	nodeClearUp = 5 * time.Second
)

// Run runs jobs until ctx ends, and clears up. Jobs that are left to be adopted keep what
// they run in.
func (w *workshop) Run(ctx context.Context) error {
	docker, ok := w.executor.(*executor.Docker)
	if !ok {
		return w.Runner.Run(ctx)
	}
	defer context.AfterFunc(ctx, func() { docker.Leave(w.clearUp) })()
	err := w.Runner.Run(ctx)
	docker.Leave(w.clearUp)
	if err := docker.RemoveNetwork(ctx); err != nil {
		w.log.Warn("leave this node's network in the engine to the next start", "error", err)
	}
	return err
}

// Close lets go of the mirrors and the executor, after Run.
func (w *workshop) Close() {
	if w.executor != nil {
		if err := w.executor.Close(); err != nil {
			w.log.Warn("close executor", "error", err)
		}
	}
	if w.mirrors != nil {
		if err := w.mirrors.Close(); err != nil {
			w.log.Warn("close mirrors", "error", err)
		}
	}
}

// capacity is what the node offers to jobs: what the operator said, else what the
// machine has.
func (c *nodeConfig) capacity() (pipeline.Resources, error) {
	if err := os.MkdirAll(c.dataDir, 0o700); err != nil {
		return pipeline.Resources{}, fmt.Errorf("--data-dir: %w", err)
	}
	r, err := runner.Detect(c.dataDir)
	if err != nil {
		return r, err
	}
	r.CPU = cmp.Or(c.offered.CPU, r.CPU)
	r.Memory = cmp.Or(c.offered.Memory, r.Memory)
	r.Disk = cmp.Or(c.offered.Disk, r.Disk)
	return r, nil
}

// offer is what gossip says of the node.
func (c *nodeConfig) offer(apiAddr string) (cluster.Offer, error) {
	r, err := c.capacity()
	if err != nil {
		return cluster.Offer{}, err
	}
	labels, err := c.labelMap()
	if err != nil {
		return cluster.Offer{}, err
	}
	return cluster.Offer{
		Name: c.name, APIAddr: apiAddr, Version: version, Protocol: protocol, Oldest: oldestProtocol, State: fsm.StateVersion, CPU: r.CPU, Memory: r.Memory, Disk: r.Disk,
		OS: runtime.GOOS, Arch: runtime.GOARCH, Zone: labels["zone"], Labels: labels,
	}, nil
}
