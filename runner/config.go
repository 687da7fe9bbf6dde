package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/clock"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Config holds the settings and dependencies of a Runner. A zero setting selects its default.
type Config struct {
	Dir     string   // the node's data directory
	Cluster string   // cluster ID, used to label containers
	Node    fsm.Node // this node; Incarnation identifies this run of narwhal
	URL     string   // external URL, for NARWHAL_URL
	// TraceParent returns the W3C traceparent of an attempt's span, which is passed to its steps. It is nil if
	// tracing is disabled.
	TraceParent func(job fsm.JobID, attempt int) string
	// DefaultImage is used if a pipeline file names no image. If empty, the default of package pipeline applies.
	DefaultImage string

	Leader   Leader
	Checkout Checkout
	Executor Executor
	Load     func() link.Load // called for each heartbeat; the runner sets Running
	// Unseal decrypts the named secret of a repository. An empty repo means a secret for all repositories.
	Unseal func(repo, name string, sealed []byte) (string, error)
	// Seal is the inverse of Unseal. It encrypts the keys of checkpoints; without it, none is stored.
	Seal func(repo, name, value string) ([]byte, error)
	// Credentials asks the leader for a short-lived credential of an attempt. Without it, all such requests fail.
	Credentials func(context.Context, fsm.AttemptRef, credential.Request) (credential.Response, error)
	// ActionsAPI passes an attempt's request for runs to the leader, and also returns the archive of a download. Optional.
	ActionsAPI apiFunc
	// WithAccess returns a context with which Checkout uses a repository's credentials to fetch a commit. Optional.
	WithAccess func(ctx context.Context, c fsm.Commit, access *fsm.CloneAccess) context.Context
	// OpenRepo replaces link.Work's Includes as the source of files of other repositories. Optional.
	OpenRepo pipeline.RepoOpener
	// WithPolicy returns a context with which Checkout applies link.Work's Protocols and CABundle. Optional.
	WithPolicy func(ctx context.Context, protocols []string, caBundle string) context.Context
	// WithScope returns a context with which Checkout fetches depth commits of history, or all if depth is 0, and may
	// get them from peers. repo is link.Work's RepoID. Optional.
	WithScope func(ctx context.Context, repo fsm.RepoID, depth int, peers []fsm.NodeID) context.Context
	// SecretHelp returns a hint on how to set a missing secret. The default suggests `narwhal secret set`.
	SecretHelp func(name, repo string) string
	// Blobs and Caches store artifacts, caches and checkpoints. They may be nil if no job uses any.
	Blobs  Blobs
	Caches Caches
	Keep   ArchiveLimits
	// Results finds the results that jobs with "reuse" can take. If it is nil, such jobs always run.
	Results Results
	// Copies replicates and seals job logs. If nil, logs stay where they are written.
	Copies LogReplicator
	// Adjust, if not nil, may modify a plan before it is reported.
	Adjust func(context.Context, *pipeline.Pipeline) error
	Log    *slog.Logger

	// Boot is the host's boot ID, or empty if unknown.
	Boot string
	// LeaveRunning leaves jobs running at shutdown, for the next start to adopt. Set it only if Executor supports
	// adoption. It has no effect if the cause of the shutdown is link.ErrRefused.
	LeaveRunning bool
	// KeepWorkspace keeps the workspaces of finished jobs, for debugging.
	KeepWorkspace bool

	// KeepFailed is how long the container of a failed job is retained for debugging, if Executor supports that.
	// Zero removes it immediately.
	KeepFailed time.Duration

	Beat time.Duration // heartbeat interval; default 2 s
	// Lease is how long jobs with on_node_loss: fail may keep running after the last acknowledged heartbeat was
	// sent. Lease plus FenceGrace must be less than Lost. If the leader has another Lost, the lease is 80% of that.
	Lease      time.Duration // default 12 s
	FenceGrace time.Duration // from SIGTERM to SIGKILL when the lease expires; default 2 s
	Lost       time.Duration // silence after which the leader declares this node lost; default 15 s
	Grace      time.Duration // from SIGTERM to SIGKILL when a job is canceled; default 10 s
	Farewell   time.Duration // how long Run waits at shutdown for the leader to acknowledge reports; default 2 s
	Adopt      time.Duration // how long to retry adoption if the executor does not respond; default 1 min

	Plans    int           // maximum number of concurrent plan jobs, apart from slow ones; default 4
	LogBytes int64         // maximum total size of job logs; default 10 GiB
	LogAge   time.Duration // maximum age of a job log; default 30 days
	LogCount int           // maximum number of job logs; default 50,000

	// Silent, if not nil, is called for each heartbeat response with the nodes that the leader has not heard from,
	// and for how long.
	Silent func(map[fsm.NodeID]time.Duration)

	// Others reports whether other nodes could run this node's jobs. If it is nil or returns false, the runner keeps
	// sending heartbeats while its disk hangs.
	Others func() bool
	// Probe returns an error if a program that jobs need is broken. If it is nil, the host is never paused, and no attempt
	// is reported as a failed start.
	Probe func(context.Context) error
	// Hangs, if not nil, is called with true when the disk stops responding and with false when it recovers.
	Hangs func(bool)
	// OnStop, if not nil, is called when Run begins to stop, also after a fatal error. Run then waits for its calls to
	// the executor, so this is the time to give them a deadline.
	OnStop func()

	Full      func(bool)       // if not nil, called when a disk becomes full or stops being full
	Marks     Watermarks       // eviction watermarks for the disks that hold the data directory and the images
	Shelves   []EvictionSource // sources of evictable data in the data directory, other than logs and images
	DiskEvery time.Duration    // interval between disk usage checks; default 10 s

	// Clock measures LogAge. If it is nil, the host's clock does.
	Clock *clock.Clock
}

func (c *Config) setDefaults() {
	for d, v := range map[*time.Duration]time.Duration{
		&c.Beat: link.DefaultBeat, &c.Lease: 12 * time.Second, &c.FenceGrace: 2 * time.Second,
		&c.Lost: link.DefaultLost, &c.Grace: 10 * time.Second, &c.Farewell: 2 * time.Second,
		&c.Adopt: time.Minute, &c.LogAge: 30 * 24 * time.Hour, &c.DiskEvery: 10 * time.Second,
	} {
		if *d == 0 {
			*d = v
		}
	}
	if c.Plans == 0 {
		c.Plans = 4
	}
	if c.LogBytes == 0 {
		c.LogBytes = 10 << 30
	}
	if c.LogCount == 0 {
		c.LogCount = 50_000
	}
	if c.Unseal == nil {
		c.Unseal = func(_, name string, _ []byte) (string, error) {
			return "", fmt.Errorf("secret %s: this node has no decryption key", name)
		}
	}
	if c.Seal == nil {
		c.Seal = func(_, _, _ string) ([]byte, error) { return nil, errors.New("this node has no encryption key") }
	}
	if c.Credentials == nil {
		c.Credentials = func(context.Context, fsm.AttemptRef, credential.Request) (credential.Response, error) {
			return credential.Response{}, errors.New("only a cluster issues tokens")
		}
	}
	if c.SecretHelp == nil {
		c.SecretHelp = func(name, repo string) string {
			return fmt.Sprintf("set it with `narwhal secret set %s --repo %s`", name, repo)
		}
	}
	if c.Copies == nil {
		c.Copies = nopLogReplicator{}
	}
	if c.Silent == nil {
		c.Silent = func(map[fsm.NodeID]time.Duration) {}
	}
	if c.Others == nil {
		c.Others = func() bool { return false }
	}
	if c.Hangs == nil {
		c.Hangs = func(bool) {}
	}
	if c.OnStop == nil {
		c.OnStop = func() {}
	}
	if c.Load == nil {
		c.Load = func() link.Load { return link.Load{} }
	}
}

// Validate returns an error if a required setting is missing or the timings are inconsistent.
func (c *Config) Validate() error {
	switch {
	case c.Dir == "" || c.Node.ID == "":
		return fmt.Errorf("runner: a data directory and a node ID are required")
	case c.Leader == nil || c.Checkout == nil || c.Executor == nil || c.Log == nil:
		return fmt.Errorf("runner: leader, checkout, executor and log are required")
	case c.Lease+c.FenceGrace >= c.Lost:
		return fmt.Errorf("runner: the lease (%v) plus its grace period (%v) must be shorter than the node loss timeout (%v)",
			c.Lease, c.FenceGrace, c.Lost)
	case c.Lease <= 2*c.Beat:
		return fmt.Errorf("runner: the lease (%v) must be longer than two heartbeat intervals (%v each)", c.Lease, c.Beat)
	}
	return nil
}

// nopLogReplicator neither replicates nor seals logs.
type nopLogReplicator struct{}

func (nopLogReplicator) Torn(string)                  {}
func (nopLogReplicator) Watch(fsm.AttemptRef, string) {}
func (nopLogReplicator) Over(fsm.AttemptRef, string)  {}
