// Package localrun implements `narwhal run`, which builds a checkout on this machine without a cluster.
//
// Invariant: a local build uses the same state machine, dispatcher, runner and executors as a cluster. Only the Raft log
// and the network are replaced, by in-process equivalents (cluster.go).
//
// Start reading at [Run].
package localrun

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/internal/localrun/dockerconfig"
	"github.com/codepr/narwhal/cmd/narwhal/internal/localsource"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/secret"
)

// Config describes a local build.
type Config struct {
	Dir          string   // a directory in the checkout
	Job          string   // run only this job or pipeline, and the jobs that it needs; empty for all
	Approve      []string // names of manual jobs and steps to run
	Inputs       map[string]string
	Secrets      map[string]string
	ArtifactsDir string // where to unpack the artifacts; empty to skip that
	Simulation   Simulation

	Settings map[string]string // of the repository, by name; the values are valid

	PipelinePath string             // as in the settings of a repository
	Clones       localsource.Clones // of the repositories that the pipeline includes

	Executor     string   // worker.Docker or worker.Process
	JobHome      string   // see executor.ProcessConfig.Home
	JobEnv       []string // see executor.ProcessConfig.Env
	DockerSocket string   // empty to find the engine as the docker command does
	DefaultImage string
	Variables    map[string]string // as in the settings of a cluster
	Pull         executor.PullPolicy
	Builder      executor.BuilderConfig
	Allow        pipeline.Allowlist // the capabilities that jobs may use

	Version string   // of narwhal
	Binary  string   // path of the narwhal executable
	GitEnv  []string // see checkout.Environment
}

// Output displays the progress of a build. Its methods may be called concurrently.
type Output interface {
	// Notef prints a message from narwhal itself. Arguments of type string may contain untrusted text.
	Notef(format string, args ...any)
	// SetJobs announces the names of the jobs, before any of their lines.
	SetJobs(names []string)
	// Line prints one line of a job's log.
	Line(job string, attempt int, line joblog.Line)
	// Summary prints the results of a finished build and its jobs.
	Summary(s *fsm.State, b *fsm.Build)
}

// Run returns these errors after it has printed the details to its [Output].
var (
	// ErrFailed means that the build did not pass, or that nothing ran.
	ErrFailed = errors.New("the build did not pass")
	// ErrInterrupted means that the context was canceled during the build.
	ErrInterrupted = errors.New("the build was interrupted")
	// ErrBadSelection means that Config.Job or Config.Approve has an unknown name, or that Config.Job needs a job or step
	// that is not approved.
	ErrBadSelection = errors.New("invalid selection of jobs")
)

// localRun is a single-node cluster that exists for one build.
type localRun struct {
	cfg Config
	out Output
	log *slog.Logger

	openRepo pipeline.RepoOpener
	file     *pipeline.File // as read from the working tree; nil if there is none

	hasWorkflows bool                 // the build runs workflows
	workflows    []*workflow.Workflow // the valid ones
	workflow     *workflow.Workflow   // nil unless the build is for a single one

	dataDir    string
	lock       *os.File // on dataDir
	tempDir    string   // holds the bundle; deleted by close
	commit     bundle.Created
	dockerHost string // empty for the default socket
	capacity   pipeline.Resources
	secrets    *secret.Box

	*inProcessCluster
	blobs  localBlobs
	worker *worker.Worker

	warned       bool // the pipeline file's warnings have been printed
	planWarnings int  // the number of the build's warnings that come from its first plan
	badSelection bool // set during planning; read after the build has ended
}

// Run builds the checkout, including uncommitted changes, and returns nil if the build passes. If ctx is canceled, Run
// cancels the build and waits for it to end.
//
// Before it starts anything, Run returns [pipeline.Errors] if the pipeline file is invalid, and an [*UnknownInputError] if
// the file does not declare one of the inputs. It returns a [UsageError] if the flags select no single workflow.
func Run(ctx context.Context, cfg Config, out Output, log *slog.Logger) (err error) {
	r := &localRun{cfg: cfg, out: out, log: log, openRepo: cfg.Clones.Opener(ctx)}
	if err := r.checkPipeline(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	if err := r.open(ctx); err != nil {
		return err
	}
	b, err := r.build(ctx)
	switch {
	case err != nil:
		return err
	case ctx.Err() != nil:
		return ErrInterrupted
	case r.badSelection:
		return ErrBadSelection
	case b.Outcome() != fsm.Passed:
		return ErrFailed
	}
	return nil
}

// open bundles the working tree as a commit, and creates the parts that build it.
func (r *localRun) open(ctx context.Context) (err error) {
	if r.dockerHost, err = r.findEngine(); err != nil {
		return err
	}
	if err := worker.CheckTools(ctx, worker.ExecutorConfig{Kind: r.cfg.Executor, Host: r.dockerHost}); err != nil {
		return err
	}
	if r.tempDir, err = os.MkdirTemp("", "narwhal-run-"); err != nil {
		return err
	}
	if r.commit, err = bundle.Create(ctx, r.cfg.Dir, "", r.tempDir); err != nil {
		return err
	}
	if r.commit.Dirty {
		r.out.Notef("uncommitted changes of %s", r.commit.Repo)
	} else {
		r.out.Notef("commit %.10s of %s", r.commit.SHA, r.commit.Repo)
	}
	if err := r.lockDataDir(); err != nil {
		return err
	}
	if r.capacity, err = runner.Detect(r.dataDir); err != nil {
		return err
	}
	if r.secrets, err = secret.New(randomKey()); err != nil {
		return err
	}
	r.inProcessCluster = newInProcessCluster(r.log)
	if err := r.openWorker(ctx); err != nil {
		return err
	}
	return r.removeAttempts(ctx)
}

// findEngine returns the address of the Docker engine, or "" for the default socket.
func (r *localRun) findEngine() (string, error) {
	switch {
	case r.cfg.Executor != worker.Docker:
		return "", nil
	case r.cfg.DockerSocket != "":
		path, err := filepath.Abs(r.cfg.DockerSocket)
		return "unix://" + path, err
	}
	return dockerconfig.Load().Engine()
}

// randomKey returns the key that encrypts this run's secrets. It is never stored.
func randomKey() []byte {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never returns an error
	return key
}

// openWorker creates the same worker as a node has, with local dependencies.
func (r *localRun) openWorker(ctx context.Context) error {
	store, err := blob.Open(blob.Config{Dir: filepath.Join(r.dataDir, "blobs"), Limit: storage.MaxArchiveSize}, r.log)
	if err != nil {
		return err
	}
	r.blobs = localBlobs{store}
	cfg := worker.Config{
		DefaultImage: r.cfg.DefaultImage, StopGrace: 10 * time.Second, Allow: r.cfg.Allow,
		Executor: worker.ExecutorConfig{
			Kind: r.cfg.Executor, Binary: r.cfg.Binary, Host: r.dockerHost, Pull: r.cfg.Pull,
			LoginCommand: "docker login", Standalone: true, Builder: r.cfg.Builder, Home: r.cfg.JobHome,
			Env: r.cfg.JobEnv,
		},
		Git: worker.GitConfig{Protocols: []string{"https", "ssh"}, Env: r.cfg.GitEnv, Home: r.commit.Root},
	}
	id := cluster.Identity{ClusterID: "laptop", NodeID: runNodeID(r.dataDir), Incarnation: uint64(time.Now().UnixNano())}
	node := worker.Node{
		Identity: id, Name: "here", Version: r.cfg.Version, DataDir: r.dataDir,
		SuspectAfter: link.DefaultSuspect, LostAfter: link.DefaultLost, LogLimit: 1 << 30,
	}
	base := r.baseBranch(ctx)
	facts := checkoutFacts{r.site(ctx), base, r.baseCommit(ctx, base), dockerRefusals(r.cfg.Allow)}
	r.worker, err = worker.New(cfg, node, worker.Deps{
		Leader:  pipedLeader{r.dispatcher, fsm.NodeID(id.NodeID), facts},
		Bundles: singleBundle(r.commit.Path), Secrets: r.secrets,
		Blobs: r.blobs, Caches: localCaches{r.inProcessCluster}, Evictable: map[string]worker.FileStore{"archives": store},
		SecretHelp: func(name, _ string) string { return "set " + name + "=… in a --secret-file" },
		AdjustPlan: r.adjustPlan, OpenRepo: r.openRepo, CleanupTimeout: worker.EngineTimeout, ActionsAPI: r.actionsAPI,
	}, r.log)
	return err
}

func (r *localRun) close() error {
	if r.worker != nil {
		r.worker.Close()
	}
	var errs []error
	if r.lock != nil {
		errs = append(errs, r.lock.Close())
	}
	if r.tempDir != "" {
		errs = append(errs, os.RemoveAll(r.tempDir))
	}
	return errors.Join(errs...)
}
