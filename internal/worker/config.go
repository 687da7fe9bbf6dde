package worker

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
)

// The values of [ExecutorConfig.Kind].
const (
	Docker  = "docker"
	Process = "process" // no isolation
)

// Config holds the operator's settings for running jobs.
type Config struct {
	Executor ExecutorConfig
	Git      GitConfig

	DefaultImage string             // for jobs that specify no image
	Labels       map[string]string  // in addition to os, arch and node
	PublicRead   []string           // see fsm.Node
	ReservedFor  []string           // see fsm.Node
	PlanOnly     bool               // likewise
	Allow        pipeline.Allowlist // the capabilities that jobs may use
	Resources    pipeline.Resources // offered to jobs; zero fields are detected from the host
	StopGrace    time.Duration      // between SIGTERM and SIGKILL
	KeepFailed   time.Duration      // how long a failed job's container is kept for `narwhal shell`
}

// ExecutorConfig selects and configures the executor.
type ExecutorConfig struct {
	Kind         string   // Docker or Process
	Binary       string   // path of the narwhal executable, which runs as each job's supervisor
	MaxProcesses int64    // per job
	Home         string   // see executor.ProcessConfig
	Env          []string // likewise

	// The remaining fields apply to Docker only.

	Host            string // the engine's address; empty for the default socket
	Pull            executor.PullPolicy
	Builder         executor.BuilderConfig
	LoginCommand    string       // suggested when a registry rejects a pull; "narwhal registry set" if empty
	WarmContainers  int          // pre-warmed containers per image
	Networks        netip.Prefix // the address pool for job networks
	NewNamespaces   bool         // see executor.DockerConfig
	Views           bool         // see executor.DockerConfig
	Firewall        bool         // block traffic from jobs to the ports of all nodes
	RequireFirewall bool         // refuse to start if the firewall cannot be installed
	CopyBinary      bool         // mount a copy of Binary from the data directory
	Standalone      bool         // there are no other nodes, as in `narwhal run`

	ShareImages   bool          // copy images from and to other nodes
	PackageExpiry time.Duration // how long installed dependencies are reused as an image; 0 disables that
}

// GitConfig configures how repositories are fetched.
type GitConfig struct {
	Protocols       []string
	SubmoduleHosts  []string // other hosts that submodules may be fetched from
	CredentialsFile string   // optional
	Env             []string // see checkout.Environment
	Home            string   // see checkout.Config.Home
}

// Node describes the node that a worker belongs to.
type Node struct {
	Identity cluster.Identity
	Name     string
	Version  string
	DataDir  string
	URL      string      // passed to steps as NARWHAL_URL
	Remote   *fsm.Worker // set for `narwhal worker`, whose Identity has only the IDs and the incarnation

	// SuspectAfter and LostAfter are the leader's timeouts for a silent node. The worker derives its heartbeat interval
	// and its lease from them.
	SuspectAfter, LostAfter time.Duration

	LogLimit     int64 // maximum size of one job log, in bytes
	LogBudget    int64 // maximum total size of finished jobs' logs, in bytes
	LogRetention time.Duration
	Watermarks   runner.Watermarks
}

// Capacity returns the resources that are offered to jobs: the configured values, or else those of the host. It creates
// dataDir if necessary, because it measures the free space there.
func (c Config) Capacity(dataDir string) (pipeline.Resources, error) {
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return pipeline.Resources{}, fmt.Errorf("--data-dir: %w", err)
	}
	r, err := runner.Detect(dataDir)
	if err != nil {
		return r, err
	}
	r.CPU = cmp.Or(c.Resources.CPU, r.CPU)
	r.Memory = cmp.Or(c.Resources.Memory, r.Memory)
	r.Disk = cmp.Or(c.Resources.Disk, r.Disk)
	return r, nil
}
