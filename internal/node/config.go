package node

import (
	"io"
	"net/netip"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/node/acme"
	"github.com/codepr/narwhal/internal/node/autoscale"
	"github.com/codepr/narwhal/internal/node/connector"
	"github.com/codepr/narwhal/internal/node/https"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/worker"
)

// Config is the configuration of a node. The caller validates it and supplies the defaults; cmd/narwhal does both from
// its flags.
type Config struct {
	Name    string
	DataDir string // an absolute path
	Version string // of narwhal

	API      APIConfig
	Cluster  ClusterConfig
	Liveness LivenessConfig
	Intake   IntakeConfig
	Worker   worker.Config
	Storage  storage.Config
	Pools    []autoscale.Pool

	BackupDir    string // an absolute path for scheduled backups; if it is empty, they go to the bucket
	OTLPEndpoint string // the OpenTelemetry collector for build traces; empty to disable tracing
}

// APIConfig configures the public HTTP port, which serves the API, the web UI and webhooks.
type APIConfig struct {
	Listen    string // host:port
	Advertise string // host:port at which others reach the port; detected if empty
	URL       string // the URL that users open; derived from the advertised address if empty
	Forward   bool   // proxy writes to the leader instead of redirecting the client

	TLS  https.Config
	ACME acme.Config // requires TLS.Enabled

	PublicRead     []string // repositories that can be read without a token
	RateLimit      int      // requests per second for each token or anonymous address; 0 for no limit
	TrustedProxies []netip.Prefix

	AllowDrill    bool   // let an admin crash this node
	LogExpiryNote string // appended to the message that a log has been deleted
}

// ClusterConfig configures membership and Raft.
type ClusterConfig struct {
	Listen    string // host:port for all node-to-node traffic
	Advertise string // detected if empty
	Join      []string
	Token     string // the join token; needed only for the first start
	Role      cluster.Role
	Discover  bool // find the nodes to join by mDNS
	MDNS      bool // advertise this node by mDNS

	Heartbeat        time.Duration // how long a follower waits for the leader before it starts an election
	SnapshotEntries  uint64
	SnapshotInterval time.Duration

	// ApplyDelay makes a follower apply committed entries late. It is for tests only.
	ApplyDelay time.Duration
	// HistoryWindow replaces history.DefaultWindow. It is for tests only.
	HistoryWindow int
	// DrainedLeads keeps a drained leader from handing over. It is for tests only.
	DrainedLeads bool
}

// LivenessConfig sets how the leader treats a node that has stopped sending heartbeats.
type LivenessConfig struct {
	SuspectAfter  time.Duration // the node gets no new jobs
	LostAfter     time.Duration // its jobs are rescheduled
	RestartWithin time.Duration // how long its containers keep their jobs while the host is up but narwhal is down
}

// IntakeConfig configures the sources of commits.
type IntakeConfig struct {
	Webhooks agent.Config // its Protocols also restrict builds from the API and from catch-up
	AMQP     string       // RabbitMQ's URLs, as in agent.Broker; empty for none
	CatchUp  bool         // poll remotes for pushes whose webhooks were missed
	// Lookup resolves the host of the URL to which forges send webhooks. If it is nil, the system's resolver does.
	Lookup connector.LookupFunc
}

// Process gives a node access to the process that runs it.
type Process struct {
	// Stdout receives the login URL and the join command when the node is ready.
	Stdout io.Writer
	// Interactive is true if Stdout is a terminal. Other output may be a log, so it gets no join token, and a sign-in
	// link only when the node creates a cluster.
	Interactive bool
	// Kill ends the process immediately, and returns only if that fails. It is required if APIConfig.AllowDrill is set.
	Kill func() error
	// SetGCPercent is debug.SetGCPercent, or nil if the node must not tune the garbage collector.
	SetGCPercent func(percent int) (previous int)
}

// runsJobs reports whether the node has a worker. A witness only votes and stores replicas.
func (c *Config) runsJobs() bool { return c.Cluster.Role != cluster.RoleVoterOnly }
