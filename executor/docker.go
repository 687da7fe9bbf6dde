package executor

import (
	"cmp"
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/singleflight"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// DockerConfig is the operator's.
type DockerConfig struct {
	// Host is the engine's address; empty for the usual socket. The engine must be
	// on this machine, as folders are mounted from here.
	Host string
	// Binary is this program, statically linked: it is mounted into containers and
	// run as `narwhal supervise DIR`.
	Binary  string
	Cluster string
	Node    fsm.NodeID

	// Dir is for the record of images, and for the node's lease. Where it is empty the
	// record is lost when narwhal ends, and with it which images Tidy may remove; and
	// attempts with a FenceGrace end by Stop alone.
	Dir string
	// ServicePool is where networks get their addresses, IPv4 and at most a /21:
	// DefaultPool where it is not set. An attempt with services takes a /28 of it.
	ServicePool netip.Prefix
	// PullPolicy is PullIfNotPresent where it is empty.
	PullPolicy PullPolicy
	// SignIn is what people run, with a registry's host behind it, to give its credentials;
	// empty tells nobody.
	SignIn string
	// Standalone is set if there is no other node. An image that is missing under PullNever is
	// then a permanent error.
	Standalone bool
	// SecretDir is a folder in memory where versions of narwhal before this one left
	// secrets: /run or /dev/shm where it is empty. It is only tidied.
	SecretDir string

	// Warm is how many containers are made ahead for an image that is in use; 0 is
	// none. Their folders are in WarmDir, on the attempts' file system. None is made
	// while the node's jobs have all of Offer; 0 of that is any.
	Warm    int
	WarmDir string
	Offer   pipeline.Resources

	Answer   time.Duration // for the engine to begin to answer a call, but for pulls; 5 min where 0
	Grace    time.Duration // between TERM and KILL; 10 s where 0
	LogLimit int64         // of a job in bytes; 64 MiB where 0
	Pids     int64         // processes and threads of a container; 2048 where 0

	// Tracer is told of each call to the engine; nil for nobody.
	Tracer trace.TracerProvider
}

// Docker runs each attempt in a container of its own. The container belongs to
// the engine and goes on when narwhal ends.
type Docker struct {
	cfg         DockerConfig
	log         *slog.Logger
	api         *client.Client
	puller      *client.Client // waits for an answer as long as a pull may take: it comes once the registry has said something
	pulls       singleflight.Group
	pullLocks   pullLocks
	pullWaiters pullWaiters
	engine      func(context.Context) (Engine, error)

	nets    networks
	store   *imageStore
	intents *pullIntents
	pruneMu sync.RWMutex // held to write while an image goes
	secrets secretDir
	cgroups cgroups
	warm    *warmPool
	lease   *supervise.Lease // nil where there is no folder for it

	latestImage atomic.Pointer[string] // the ID of the latest job's image

	shutdownOnce     sync.Once
	shutdownDeadline chan struct{} // closed when the time is over that Leave has given
}

var _ Executor = (*Docker)(nil)

// NewDocker makes one. It doesn't talk to the engine yet.
func NewDocker(cfg DockerConfig, log *slog.Logger) (*Docker, error) {
	switch {
	case cfg.Node == "" || cfg.Cluster == "":
		return nil, errors.New("docker executor: it needs the cluster's and the node's ID")
	case !filepath.IsAbs(cfg.Binary):
		return nil, fmt.Errorf("docker executor: the program's path %q is not absolute", cfg.Binary)
	}
	if err := checkStatic(cfg.Binary); err != nil {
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
	return openDocker(cfg, log)
}

func openDocker(cfg DockerConfig, log *slog.Logger) (*Docker, error) {
	store, err := openStore(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("docker executor: %w", err)
	}
	intents, err := openIntents(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("docker executor: %w", err)
	}
	api, err := connect(cfg.Host, cfg.Tracer, cfg.Answer)
	if err != nil {
		return nil, err
	}
	puller, err := connect(cfg.Host, cfg.Tracer, 0)
	if err != nil {
		return nil, err
	}
	d := &Docker{cfg: cfg, log: log, api: api, puller: puller, store: store, intents: intents, secrets: secretDir{cfg.SecretDir, cfg.Node}, cgroups: detectCgroups(), warm: newWarmPool(cfg), shutdownDeadline: make(chan struct{})}
	if cfg.Dir != "" {
		if d.lease, err = supervise.OpenLease(d.leaseFile()); err != nil {
			return nil, fmt.Errorf("docker executor: %w", errors.Join(err, api.Close(), puller.Close()))
		}
	}
	d.nets.pool, d.nets.known = newSubnetPool(cfg.ServicePool, string(cfg.Node)), make(map[string]netip.Prefix)
	d.engine = d.cachedEngine()
	return d, nil
}

// checkStatic refuses a program that would not start in an image without the
// libraries that it was linked with.
func checkStatic(path string) error {
	program, err := elf.Open(path)
	if err != nil {
		return fmt.Errorf("read program %s: %w", path, err)
	}
	defer func() { _ = program.Close() }()
	for _, segment := range program.Progs {
		if segment.Type == elf.PT_INTERP {
			return fmt.Errorf("program %s is dynamically linked, and would not start in every image: build it with CGO_ENABLED=0", path)
		}
	}
	return nil
}

// Name is "docker".
func (d *Docker) Name() string { return "docker" }

// Close removes what was made ahead, and drops the connections to the engine. Jobs'
// containers go on.
func (d *Docker) Close() error {
	d.warm.closeAndWait()
	return errors.Join(d.lease.Close(), d.api.Close(), d.puller.Close())
}

func (d *Docker) leaseFile() string { return filepath.Join(d.cfg.Dir, supervise.LeaseFile) }

// Renew lets attempts with a FenceGrace go on until then, also where no narwhal is there
// any more to end them.
func (d *Docker) Renew(until time.Time) error { return d.lease.Renew(until) }

// Start pulls the images that aren't there, and starts the attempt's containers.
func (d *Docker) Start(ctx context.Context, t Task) (Run, error) {
	if err := t.check(); err != nil {
		return nil, err
	}
	if failed := checkSecretsSize(t); failed != nil {
		return finishedRun{*failed}, nil
	}
	defer d.warm.starting()()
	hold := d.store.hold()
	defer hold.release()
	images, failed, err := d.ensureImages(ctx, t, hold)
	if failed != nil {
		return finishedRun{*failed}, nil
	}
	if isRefusal(err) {
		return finishedRun{refusalOutcome(err)}, nil
	}
	var r Run
	if err == nil {
		r, err = d.startContainers(ctx, t, images)
	}
	if err != nil {
		return nil, fmt.Errorf("start attempt %s: %w", t.Ref, err)
	}
	if _, finished := r.(finishedRun); !finished {
		d.warm.jobStarted(t)
		d.recordWarmUse(ctx, t, images)
		d.latestImage.Store(new(images[t.Work.Spec.Image].id))
	}
	return r, nil
}

// assemble makes and starts all of the attempt's containers, the job's last. Of
// one that can't be started nothing is left.
func (d *Docker) startContainers(ctx context.Context, t Task, images map[string]imageInfo) (Run, error) {
	engine, err := d.engine(ctx)
	if err != nil {
		return nil, err
	}
	s := &attemptSetup{t: t, engine: engine, images: images}
	if err := d.prepare(s); err != nil {
		return nil, err
	}
	if r, err := d.startInWarm(ctx, s); r != nil || err != nil {
		return r, err
	}
	id, err := d.createContainers(ctx, s)
	if err == nil {
		return d.begin(ctx, s, id)
	}
	if errdefs.IsConflict(err) { // it runs already: what is there is not ours to remove
		return nil, err
	}
	return d.abortStart(ctx, t, err)
}

// build makes the network, and on it the containers of the services, which run then, and
// of the job.
func (d *Docker) createContainers(ctx context.Context, s *attemptSetup) (id string, err error) {
	if s.network, err = d.network(ctx, s.t); err != nil {
		return "", err
	}
	if hasSidecars(s.t) {
		if s.cgroup, err = d.createCgroup(s); err != nil {
			return "", err
		}
		if err := d.startSidecars(ctx, s, serviceSpecs(s.t)); err != nil {
			return "", err
		}
	}
	return d.create(ctx, s, d.jobSpec(s.t))
}

// begin starts the job's container once the services are ready, and has the job begin once
// the containers of its steps run too.
func (d *Docker) begin(ctx context.Context, s *attemptSetup, id string) (Run, error) {
	t := s.t
	failed, err := d.awaitServices(ctx, t)
	if failed != nil {
		d.logServiceOutput(ctx, t, t.Work.Spec.Services)
		if err := d.discard(ctx, t); err != nil {
			return nil, err
		}
		return finishedRun{*failed}, nil
	}
	if err == nil {
		err = d.api.ContainerStart(ctx, id, container.StartOptions{})
	}
	if err == nil {
		err = d.startSidecars(ctx, s, d.stepContainerSpecs(s, id))
	}
	if err == nil && needsBegin(t) {
		err = d.sendBegin(ctx, t, id)
	}
	if err != nil {
		return d.abortStart(ctx, t, err)
	}
	return &dockerRun{d: d, t: t, id: id}, nil
}

// notStarted removes the attempt's containers and network. It returns an outcome if the engine
// refused a request, and an error if the engine or the machine failed.
func (d *Docker) abortStart(ctx context.Context, t Task, err error) (Run, error) {
	cleanup, cancel := context.WithTimeout(d.cleanupContext(ctx), time.Minute)
	defer cancel()
	if removeErr := d.discard(cleanup, t); removeErr != nil || ctx.Err() != nil || !isRefusal(err) {
		return nil, errors.Join(err, removeErr)
	}
	return finishedRun{refusalOutcome(err)}, nil
}
