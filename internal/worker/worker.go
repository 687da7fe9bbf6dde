// Package worker assembles the part of a node that runs jobs: the runner, its executor and its git mirrors.
//
// Invariant: a worker reaches everything beyond its own disk and Docker engine through [Deps]. A cluster node,
// `narwhal worker` and `narwhal run` therefore run jobs with the same code, and differ only in the dependencies that they pass.
//
// Start reading at [New].
package worker

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/forge/source"
	"github.com/codepr/narwhal/internal/imageshare"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/clock"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/secret"
	"github.com/codepr/narwhal/supervise"
)

var _ runner.Refresher = (*checkout.Mirrors)(nil)

// Deps connects a worker to the rest of the system.
type Deps struct {
	Leader  runner.Leader
	Bundles checkout.BundleSource
	Secrets *secret.Box
	Blobs   runner.Blobs
	Caches  runner.Caches

	// CleanupTimeout is how long Run waits for the Docker engine during shutdown. The next start removes any leftovers.
	CleanupTimeout time.Duration

	// The remaining fields are optional.

	GitPeers checkout.PeerTransport
	// GitRelay and ForgeLogin replace the credentials of repositories and of forges, which a remote worker does not get.
	GitRelay   func(ctx context.Context, url string, nodes []fsm.NodeID) (io.ReadWriteCloser, error)
	ForgeLogin func(ctx context.Context, cloneURL string) (string, error)

	LogReplicator runner.LogReplicator
	Results       runner.Results
	Evictable     map[string]FileStore // the stores that may be shrunk when the disk fills up, by name
	LocalCopies   *blob.Store          // a store whose files can all be downloaded again

	// Credentials issues the short-lived credentials of attempts.
	Credentials func(context.Context, fsm.AttemptRef, credential.Request) (credential.Response, error)
	ActionsAPI  ActionsAPI

	ImagePeers imageshare.Peers // the nodes with which images are shared

	DockerTracer trace.TracerProvider                    // observes each call to the Docker engine
	TraceParent  func(job fsm.JobID, attempt int) string // returns an attempt's W3C trace context

	SecretHelp func(name, repo string) string                  // tells the user how to set a missing secret
	AdjustPlan func(context.Context, *pipeline.Pipeline) error // modifies each pipeline after planning
	OpenRepo   pipeline.RepoOpener                             // reads included repositories, instead of the mirrors

	// CheckIdentity returns an error if another repository may have taken over the URL of repo. tag and sha are set if
	// the caller has read only that tag.
	CheckIdentity func(ctx context.Context, repo, tag, sha string) error

	OthersRunJobs func() bool                        // reports whether another node could take over this node's jobs
	OnDiskFull    func(full bool)                    // called when the disk fills up or has space again
	OnDiskHung    func(hung bool)                    // called when the disk stops or resumes responding
	OnLoad        func(link.Load)                    // called with each sample of the host's load
	OnSilentNodes func(map[fsm.NodeID]time.Duration) // called with the nodes that the leader has not heard from

	// Clock measures the age of logs. If it is nil, the host's clock does.
	Clock *clock.Clock
}

// A Worker runs the jobs that the leader assigns to its node.
type Worker struct {
	*runner.Runner
	Mirrors *checkout.Mirrors

	executor       closableExecutor
	unseal         func(repo, name string, sealed []byte) (string, error)
	forges         *forge.Pool
	forgeLogin     func(ctx context.Context, cloneURL string) (string, error) // nil on a node
	sources        *source.Reader
	localCopies    *blob.Store // nil on a node
	cleanupTimeout time.Duration
	reserved       bool // the node has --reserve-for or --plan-only
	log            *slog.Logger
}

// New opens the git mirrors and the executor, and creates the runner. The caller must call Close.
func New(cfg Config, node Node, deps Deps, log *slog.Logger) (*Worker, error) {
	capacity, err := cfg.Capacity(node.DataDir)
	if err != nil {
		return nil, err
	}
	w := &Worker{log: log, cleanupTimeout: deps.CleanupTimeout, unseal: deps.Secrets.Open, reserved: len(cfg.ReservedFor) > 0 || cfg.PlanOnly}
	w.forgeLogin = deps.ForgeLogin
	w.localCopies = deps.LocalCopies
	open := func(name string, sealed []byte) (string, error) { return w.unseal("", name, sealed) }
	w.forges, w.sources = forge.NewPool(open), source.NewReader(forge.NewPool(open), log)
	if w.Mirrors, err = openMirrors(cfg.Git, filepath.Join(node.DataDir, "mirrors"), deps, log); err != nil {
		return nil, err
	}
	exec, err := newExecutor(cfg, node, capacity, deps, log)
	if err != nil {
		w.Close()
		return nil, err
	}
	w.executor = exec
	if w.Runner, err = runner.New(w.runnerConfig(cfg, node, capacity, deps)); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

func openMirrors(git GitConfig, dir string, deps Deps, log *slog.Logger) (*checkout.Mirrors, error) {
	cfg := checkout.Config{
		Dir: dir, Protocols: git.Protocols, SubmoduleHosts: git.SubmoduleHosts, Home: git.Home, Env: git.Env,
		Bundles: deps.Bundles, Peers: deps.GitPeers, Relay: deps.GitRelay,
	}
	if git.CredentialsFile != "" {
		credentials, err := openGitCredentials(git.CredentialsFile, log)
		if err != nil {
			return nil, fmt.Errorf("--git-credentials-file: %w", err)
		}
		cfg.Credentials = credentials.find
	}
	return checkout.Open(cfg, log)
}

func (w *Worker) runnerConfig(cfg Config, node Node, capacity pipeline.Resources, deps Deps) runner.Config {
	return runner.Config{
		Dir: node.DataDir, Cluster: node.Identity.ClusterID, URL: node.URL, DefaultImage: cfg.DefaultImage, Log: w.log,
		Node: fsm.Node{
			ID: fsm.NodeID(node.Identity.NodeID), Name: node.Name, Incarnation: node.Identity.Incarnation,
			Capacity: capacity, Labels: runner.Labels(node.Name, cfg.Labels), Executor: w.executor.Name(),
			Version: node.Version, ReservedFor: cfg.ReservedFor, Allow: cfg.Allow, PlanOnly: cfg.PlanOnly, Worker: node.Remote,
			PublicRead: cfg.PublicRead,
		},
		Checkout: forgeCheckout{w.Mirrors, deps.CheckIdentity, w.sources},
		Executor: w.executor, Boot: supervise.BootID(), LeaveRunning: w.executor.Name() == Docker,
		Grace: cfg.StopGrace, KeepFailed: cfg.KeepFailed, WithAccess: w.WithAccess, WithPolicy: WithPolicy,
		WithScope: withScope, OnStop: w.beginShutdown, Probe: w.probe(cfg),

		// The leader's timeouts replace Beat and Lease, unless it is of an earlier release.
		Beat: min(link.DefaultBeat, node.SuspectAfter/3), Lease: node.LostAfter * 4 / 5, FenceGrace: node.LostAfter / 10,
		Lost: node.LostAfter,

		LogBytes: node.LogBudget, LogAge: node.LogRetention, Marks: node.Watermarks,
		Clock:   deps.Clock,
		Shelves: w.evictionSources(deps.Evictable), Load: observeLoad(runner.Sampler(node.DataDir), deps.OnLoad),

		Leader: deps.Leader, Blobs: deps.Blobs, Caches: deps.Caches, Copies: deps.LogReplicator,
		Unseal: deps.Secrets.Open, SecretHelp: deps.SecretHelp, Adjust: deps.AdjustPlan, TraceParent: deps.TraceParent,
		OpenRepo: deps.OpenRepo, Results: deps.Results, Seal: deps.Secrets.Seal, Credentials: deps.Credentials,
		ActionsAPI: deps.ActionsAPI,
		Full:       deps.OnDiskFull, Hangs: deps.OnDiskHung, Others: deps.OthersRunJobs, Silent: deps.OnSilentNodes,
	}
}

// observeLoad returns a sampler that also passes each sample to observe, which may be nil.
func observeLoad(sample func() link.Load, observe func(link.Load)) func() link.Load {
	if observe == nil {
		return sample
	}
	return func() link.Load {
		l := sample()
		observe(l)
		return l
	}
}

// Docker returns the worker's executor if it is the Docker executor.
func (w *Worker) Docker() (*executor.Docker, bool) {
	docker, ok := w.executor.(*executor.Docker)
	return docker, ok
}

// Run runs jobs until ctx is done, and then cleans up the Docker engine. Jobs that are left running for the next
// process to adopt keep their containers and networks.
func (w *Worker) Run(ctx context.Context) error {
	var cleaner sync.WaitGroup
	cleaning, stopCleaning := context.WithCancel(ctx)
	defer cleaner.Wait()
	defer stopCleaning()
	cleaner.Go(func() { w.cleanDisk(cleaning) })

	docker, ok := w.Docker()
	if !ok {
		return w.Runner.Run(ctx)
	}
	defer context.AfterFunc(ctx, w.beginShutdown)() // the runner may still be adopting jobs
	if !w.reserved {                                // the history may name images of jobs that the reservation no longer admits
		docker.Prewarm(ctx)
	}
	err := w.Runner.Run(ctx)
	if err := docker.RemoveNetwork(ctx); err != nil {
		w.log.Warn("cannot remove this node's Docker network; leaving it for the next start", "error", err)
	}
	return err
}

// beginShutdown limits the remaining wait for the Docker engine.
func (w *Worker) beginShutdown() {
	if docker, ok := w.Docker(); ok {
		docker.BeginShutdown(w.cleanupTimeout)
	}
}

// Close closes the executor and the mirrors. Call it after Run has returned.
func (w *Worker) Close() {
	w.forges.CloseIdleConnections()
	w.sources.Close()
	if w.executor != nil {
		if err := w.executor.Close(); err != nil {
			w.log.Warn("cannot close the executor", "error", err)
		}
	}
	if err := w.Mirrors.Close(); err != nil {
		w.log.Warn("cannot close the git mirrors", "error", err)
	}
}
