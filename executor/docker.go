package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/mount"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"github.com/codepr/narwhal/executor/internal/imagestore"
	"github.com/codepr/narwhal/executor/internal/jobnet"
	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/executor/internal/netns"
	"github.com/codepr/narwhal/executor/internal/nodejs"
	"github.com/codepr/narwhal/executor/internal/warmpool"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/imageshare"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/lib/engineclient"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// DockerConfig configures the Docker executor.
type DockerConfig struct {
	// Host is the engine's address. Empty means the default socket. The engine must run on this host, because
	// containers bind-mount local directories.
	Host string
	// Binary is the path of the narwhal binary. It is mounted into containers, with its shared libraries if it has
	// any, and run as `narwhal supervise DIR`.
	Binary  string
	Cluster string
	Node    fsm.NodeID

	// Dir holds the image records and the node's lease file. If it is empty, the records are lost when narwhal
	// exits, so Tidy forgets which images it may remove. Attempts with a FenceGrace are then stopped only by Stop.
	Dir string
	// ServicePool is the address range for job networks: an IPv4 prefix of /21 or larger. It defaults to
	// DefaultPool. An attempt with services uses a /28.
	ServicePool netip.Prefix
	// PullPolicy defaults to PullIfNotPresent.
	PullPolicy PullPolicy
	// Peers connects to the nodes with which this node shares images. If it is nil, all layers come from registries.
	Peers imageshare.Peers
	// PackageExpiry is how long a step's installed dependencies are reused as a cached image. 0 disables the cache.
	PackageExpiry time.Duration
	// SignIn is the command that users run, followed by a registry's host name, to add credentials. Pull errors
	// suggest it, unless it is empty.
	SignIn string
	// Standalone is set if there is no other node. An image that is missing under PullNever is
	// then a permanent error.
	Standalone bool
	// Allow limits the host paths of volumes and devices. nil allows none.
	Allow *pipeline.Allowlist
	// Builder configures the containers of build steps. nil selects the defaults.
	Builder *BuilderConfig
	// SecretDir is the tmpfs directory in which older releases stored secrets. It defaults to /run or /dev/shm. The
	// executor only deletes leftover files there.
	SecretDir string

	// Warm is the number of warm (pre-started) containers for each recently used image. 0 disables them. Their
	// directories are in WarmDir, which must be on the same file system as the attempts. None is created while
	// running jobs have reserved all memory in Offer, the node's capacity. A zero field in Offer means no limit.
	// If WarmDir is set and the node is not Standalone, jobs also reuse network namespaces, whatever Warm is.
	// All jobs together are limited to Offer.CPU.
	Warm    int
	WarmDir string
	Offer   pipeline.Resources
	// NewNamespaces turns off the reuse of network namespaces, so each job has a host name of its own.
	NewNamespaces bool
	// Views lets jobs have copy-on-write views of large caches, which a privileged container mounts. Dir must contain
	// the directories of the attempts.
	Views bool

	Answer   time.Duration // timeout for the engine's response headers, except for pulls; default 5 min
	Grace    time.Duration // between SIGTERM and SIGKILL; default 10 s
	LogLimit int64         // bytes per job; default 64 MiB
	Pids     int64         // processes and threads per container; default 2048

	// Tracer traces the calls to the engine. It may be nil.
	Tracer trace.TracerProvider
}

// Docker is an Executor that runs each attempt in its own container. The container belongs to the engine, so it
// keeps running when narwhal exits.
type Docker struct {
	cfg    DockerConfig
	log    *slog.Logger
	scope  label.Scope
	api    *engineclient.Conn
	puller *engineclient.Conn // has no response timeout: a pull's headers arrive only after the registry responds
	sharer *imageshare.Sharer // nil if cfg.Peers is nil
	engine func(context.Context) (Engine, error)

	nets       *jobnet.Networks
	namespaces *netns.Pool
	firewall   *jobnet.Firewall
	store      *imagestore.Store
	packages   *imagestore.Packages
	prefetches prefetches
	nodeJS     *nodejs.Store
	shims      toolShims
	secrets    secretDir
	cgroups    cgroups
	volumes    startingVolumes
	warm       *warmpool.Pool
	views      *views.Store     // nil if cfg.Views is false
	lease      *supervise.Lease // nil if cfg.Dir is empty

	libraries []mount.Mount // empty if the binary is statically linked

	engineImages engineImages

	cpuBudget cpuBudget
	health    engineHealth
	starts    sync.WaitGroup // includes the abandoned ones

	latestImage atomic.Pointer[string] // the ID of the latest job's image
	releases    atomic.Int32           // number of Release calls in progress
	mounter     atomic.Pointer[string] // the name of the container that this process has started for views
	cannotLink  atomic.Bool            // warm containers must mount a repository's objects; see linkObjects

	shutdownOnce     sync.Once
	shutdownDeadline chan struct{} // closed when the timeout of BeginShutdown expires
}

var _ Executor = (*Docker)(nil)

// NewDocker returns a Docker executor. It does not contact the engine.
func NewDocker(cfg DockerConfig, log *slog.Logger) (*Docker, error) {
	switch {
	case cfg.Node == "" || cfg.Cluster == "":
		return nil, errors.New("docker executor: the cluster ID and node ID are required")
	case !filepath.IsAbs(cfg.Binary):
		return nil, fmt.Errorf("docker executor: the binary path %q is not absolute", cfg.Binary)
	}
	libraries, err := libraryMounts(cfg.Binary)
	if err != nil {
		return nil, fmt.Errorf("docker executor: %w", err)
	}
	if cfg.Grace == 0 {
		cfg.Grace = supervise.DefaultGrace
	}
	if cfg.Pids == 0 {
		cfg.Pids = DefaultPids
	}
	if !cfg.ServicePool.IsValid() {
		cfg.ServicePool = DefaultPool
	}
	cfg.Answer = cmp.Or(cfg.Answer, defaultResponseTimeout)
	cfg.PullPolicy = cmp.Or(cfg.PullPolicy, PullIfNotPresent)
	if err := errors.Join(CheckPool(cfg.ServicePool), cfg.PullPolicy.Validate()); err != nil {
		return nil, fmt.Errorf("docker executor: %w", err)
	}
	return openDocker(cfg, libraries, log)
}

func openDocker(cfg DockerConfig, libraries []mount.Mount, log *slog.Logger) (*Docker, error) {
	api, err := engineclient.Connect(cfg.Host, cfg.Tracer, cfg.Answer)
	if err != nil {
		return nil, err
	}
	puller, err := engineclient.Connect(cfg.Host, cfg.Tracer, 0)
	if err != nil {
		return nil, err
	}
	d := &Docker{
		cfg: cfg, log: log, api: api, puller: puller, libraries: libraries,
		scope:   label.Scope{Cluster: cfg.Cluster, Node: cfg.Node},
		secrets: secretDir{cfg.SecretDir, cfg.Node}, cgroups: detectCgroups(),
		shutdownDeadline: make(chan struct{}), nodeJS: newNodeJSStore(cfg.Dir),
	}
	d.engineImages.building = semaphore.NewWeighted(1)
	d.sharer = d.newSharer()
	d.store, err = imagestore.Open(imagestore.Config{
		API: api.Client, Puller: puller.Client, Sharer: d.sharer, Dir: cfg.Dir, Policy: pipeline.PullPolicy(cfg.PullPolicy),
		SignIn: cfg.SignIn, Standalone: cfg.Standalone, Log: log,
	})
	if err != nil {
		return nil, fmt.Errorf("docker executor: %w", errors.Join(err, api.Close(), puller.Close()))
	}
	d.packages = imagestore.NewPackages(d.store, d.scope, cfg.PackageExpiry)
	if cfg.Dir != "" {
		if d.lease, err = supervise.OpenLease(d.leaseFile()); err != nil {
			return nil, fmt.Errorf("docker executor: %w", errors.Join(err, api.Close(), puller.Close()))
		}
	}
	d.nets = jobnet.New(jobnet.Config{API: api.Client, Scope: d.scope, Pool: cfg.ServicePool, Detach: d.cleanupContext})
	d.namespaces = d.newNamespacePool()
	d.firewall = jobnet.NewFirewall(api.Client, d.scope, func(ctx context.Context) (bool, error) {
		engine, err := d.engine(ctx)
		return engine.Rootless, err
	}, log)
	d.warm = warmpool.New(warmpool.Config{
		Dir: cfg.WarmDir, HistoryDir: cfg.Dir, PerKey: cfg.Warm, Memory: cfg.Offer.Memory,
		Containers: warmContainers{d}, Detach: d.cleanupContext, Log: log,
	})
	d.views = d.newViewStore()
	d.engine, d.volumes.uses = d.cachedEngine(), make(map[fsm.AttemptRef][]volumeUse)
	return d, nil
}

// Name returns "docker".
func (d *Docker) Name() string { return "docker" }

// Close removes the idle containers and closes the connections to the engine. Job containers keep running.
func (d *Docker) Close() error {
	d.starts.Wait()
	d.closePools()
	return errors.Join(d.lease.Close(), d.api.Close(), d.puller.Close())
}

func (d *Docker) leaseFile() string { return filepath.Join(d.cfg.Dir, supervise.LeaseFile) }

// Renew extends the node's lease. Attempts with a FenceGrace stop by themselves when it expires, even if narwhal is
// no longer running.
func (d *Docker) Renew(until time.Time) error { return d.lease.Renew(until) }

// Start pulls any missing images and starts the attempt's containers.
func (d *Docker) Start(ctx context.Context, t Task) (Run, error) {
	if err := t.check(); err != nil {
		return nil, err
	}
	return d.watchStart(ctx, t, d.start)
}

// StartWhen is like Start, but calls permit once the images are pulled and the services are ready. No step starts unless
// it returns nil, not even through Adopt.
func (d *Docker) StartWhen(ctx context.Context, t Task, permit func(context.Context) error) (Run, error) {
	t.permit = permit
	return d.Start(ctx, t)
}

func (d *Docker) start(ctx context.Context, t Task) (Run, error) {
	if failed := cmp.Or(checkSecretsSize(t), t.loadWorkflow()); failed != nil {
		return finishedRun{*failed}, nil
	}
	t = d.withBuilder(ctx, t)
	defer d.warm.TrackStart()()
	hold := d.store.Hold()
	defer hold.Release()
	images, failed, err := d.startImages(ctx, t, hold)
	if failed != nil {
		return finishedRun{*failed}, nil
	}
	if isEngineError(err) {
		return finishedRun{engineErrorOutcome(err)}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("start attempt %s: %w", t.Ref, setupError{err})
	}

	d.prefetchEngineImage(ctx, t, hold)
	t = withImageChecks(t, images)
	if len(t.Work.Spec.Services) == 0 { // otherwise startJobContainer waits; Adopt never begins a job with services
		if err := t.awaitPermit(ctx); err != nil {
			return nil, fmt.Errorf("start attempt %s: %w", t.Ref, setupError{err})
		}
	}

	r, err := d.startContainers(ctx, t, images)
	if err != nil {
		return nil, fmt.Errorf("start attempt %s: %w", t.Ref, err)
	}
	if _, finished := r.(finishedRun); !finished {
		d.warm.JobStarted(t.Ref, t.reserved())
		d.recordWarmUse(ctx, t, images)
		d.latestImage.Store(new(images[t.Work.Spec.Image].id))
	}
	return r, nil
}
