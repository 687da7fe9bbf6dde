package cluster

import (
	"context"
	"fmt"
	"net"
	"time"
	"unicode/utf8"
)

// DefaultPort is the default TCP and UDP port for all traffic between nodes.
const DefaultPort = "9898"

// Role determines whether a node can become a voter.
type Role string

// The roles.
const (
	RoleAny       Role = ""           // can vote and run jobs
	RoleVoterOnly Role = "voter-only" // a witness: runs no jobs; preferred as a voter
	RoleNoVoter   Role = "no-voter"   // runs jobs, never votes
)

// Config configures a node. A zero duration or count selects the default given in its comment.
type Config struct {
	DataDir   string   // created if missing; holds identity.json, peers.json and raft/
	Bind      string   // TCP and UDP host:port to listen on; default ":9898"; port 0 picks a free port
	Advertise string   // host:port for other nodes; default: the bound port on the IP that routes to them
	Join      []string // host[:port] of any members; if empty, an empty DataDir bootstraps a cluster
	Token     string   // from Cluster.Token, or a bootstrap token; needed for the first start with Join
	Role      Role
	MaxVoters int      // 1, 3 or 5; default 5
	Offer     NodeInfo // what this node gossips about itself

	HeartbeatTimeout  time.Duration // leader silence before an election, and the election timeout; default 500ms
	LeaderLease       time.Duration // time without a quorum before a leader steps down; default HeartbeatTimeout/2
	CommitTimeout     time.Duration // idle followers learn of a commit within twice this; default 100ms (50ms costs 0.2% more of a core)
	SnapshotThreshold uint64        // Raft log entries between snapshots; default 8192
	SnapshotInterval  time.Duration // interval between checks for a due snapshot; default 30s
	TrailingLogs      uint64        // entries kept after a snapshot for slow followers; default 10240

	ProbeInterval time.Duration // interval between gossip probes of a random member; default 500ms
	ProbeTimeout  time.Duration // timeout of a gossip probe; default 250ms

	LookAround        time.Duration // interval between checks of the advertised address; default 5s
	Reconcile         time.Duration // interval between the leader's checks of the voter set; default 1s
	StabilizationTime time.Duration // time a node must stay caught up before promotion; default 3s
	DeadVoterAfter    time.Duration // time a voter must be down before replacement; default 60s

	Network Network // default: real sockets
	// Discover, if not nil, is called while a member is missing. It searches the network for nodes, and returns the
	// addresses that pass check.
	Discover func(ctx context.Context, check func(ctx context.Context, addr string) error) []string
	// Guard, if not nil, wraps the TCP listener, for example to reject some addresses.
	Guard func(net.Listener) net.Listener
	// OnKeys, if not nil, is called during Run after each step of a key rotation, with the saved identity. Calls do not
	// overlap. If it fails, the leader repeats the step.
	OnKeys func(Identity) error
	// StateVersion, if not nil, returns the version of the replicated state. A node with a lower NodeInfo.State could
	// not apply the Raft log, so it never becomes a voter.
	StateVersion func() uint
}

// NodeInfo is the information that a node gossips about itself. It is only a hint; the leader's records are
// authoritative. The strings should total less than 250 bytes. Labels that do not fit are replaced by a hash.
type NodeInfo struct {
	Name     string // display name; default: the node ID
	APIAddr  string // advertised host:port of the HTTP API
	TLS      bool   // the API is served over HTTPS
	Version  string
	Protocol uint32 // version of the node-to-node protocol; defined by the caller
	Oldest   uint32 // oldest Protocol that the node supports
	State    uint32 // newest state version that the node can apply; defined by the caller
	CPU      int64  // milli-CPUs
	Memory   int64  // bytes
	Disk     int64  // bytes
	OS       string
	Arch     string
	Zone     string // voters are spread across zones
	Labels   map[string]string
}

// Load is the part of a node's gossip that changes while it runs. Each change is sent to all members, so changes must
// be rare.
type Load struct {
	Running int   `cbor:"1,keyasint,omitempty"`  // number of jobs
	CPU     int64 `cbor:"2,keyasint,omitempty"`  // milli-CPUs in use by jobs and all other processes
	Memory  int64 `cbor:"3,keyasint,omitempty"`  // bytes in use
	Disk    int64 `cbor:"8,keyasint,omitempty"`  // bytes free in the data directory
	Full    bool  `cbor:"4,keyasint,omitempty"`  // the disk is full: accepts no jobs
	Hangs   bool  `cbor:"10,keyasint,omitempty"` // the disk is stalled: accepts no jobs or replicas

	Bucket     string `cbor:"5,keyasint,omitempty"` // ID of the bucket that the node uploads to
	BucketDown bool   `cbor:"6,keyasint,omitempty"` // the node cannot use the bucket now
	Waiting    int    `cbor:"7,keyasint,omitempty"` // blobs waiting for upload to the bucket

	Open bool `cbor:"9,keyasint,omitempty"` // its containers are not firewalled from other nodes' ports

	EngineWarnings uint32 `cbor:"11,keyasint,omitempty"` // bits of executor.EngineWarnings

	// Report is the revision of the node's flags and broker status, which are too large for gossip. Other nodes fetch
	// them when it changes. It is 0 if the node does not serve them.
	Report uint16 `cbor:"120,keyasint,omitempty"`
}

func (c Config) withDefaults() Config {
	c.Bind = withPort(orDefault(c.Bind, ":"+DefaultPort), DefaultPort)
	c.MaxVoters = orDefault(c.MaxVoters, 5)
	c.HeartbeatTimeout = orDefault(c.HeartbeatTimeout, 500*time.Millisecond)
	c.LeaderLease = orDefault(c.LeaderLease, c.HeartbeatTimeout/2)
	c.CommitTimeout = orDefault(c.CommitTimeout, 100*time.Millisecond)
	c.SnapshotThreshold = orDefault(c.SnapshotThreshold, 8192)
	c.SnapshotInterval = orDefault(c.SnapshotInterval, 30*time.Second)
	c.TrailingLogs = orDefault(c.TrailingLogs, 10240)
	c.ProbeInterval = orDefault(c.ProbeInterval, 500*time.Millisecond)
	c.ProbeTimeout = orDefault(c.ProbeTimeout, 250*time.Millisecond)
	c.LookAround = orDefault(c.LookAround, 5*time.Second)
	c.Reconcile = orDefault(c.Reconcile, time.Second)
	c.StabilizationTime = orDefault(c.StabilizationTime, 3*time.Second)
	c.DeadVoterAfter = orDefault(c.DeadVoterAfter, time.Minute)
	if c.Network == nil {
		c.Network = sockets{}
	}
	join := make([]string, len(c.Join))
	for i, host := range c.Join {
		join[i] = withPort(host, DefaultPort)
	}
	c.Join = join
	return c
}

// Validate applies the defaults and returns an error if the configuration is invalid.
func (c Config) Validate() error {
	c = c.withDefaults()
	switch {
	case c.DataDir == "":
		return fmt.Errorf("cluster config: no data directory")
	case c.Role != RoleAny && c.Role != RoleVoterOnly && c.Role != RoleNoVoter:
		return fmt.Errorf("cluster config: unknown role %q", c.Role)
	case c.MaxVoters != 1 && c.MaxVoters != 3 && c.MaxVoters != 5:
		return fmt.Errorf("cluster config: %d voters: want 1, 3 or 5", c.MaxVoters)
	case c.LeaderLease > c.HeartbeatTimeout:
		return fmt.Errorf("cluster config: leader lease %s exceeds the heartbeat timeout %s", c.LeaderLease, c.HeartbeatTimeout)
	case c.HeartbeatTimeout < 20*time.Millisecond || c.LeaderLease < 10*time.Millisecond || c.CommitTimeout < time.Millisecond:
		return fmt.Errorf("cluster config: a timeout is too short")
	case c.ProbeTimeout > c.ProbeInterval:
		return fmt.Errorf("cluster config: probe timeout %s exceeds the probe interval %s", c.ProbeTimeout, c.ProbeInterval)
	}
	for k, v := range c.Offer.Labels {
		if !utf8.ValidString(k) || !utf8.ValidString(v) {
			return fmt.Errorf("cluster config: label %q=%q is not UTF-8", k, v)
		}
	}
	for _, addr := range append([]string{c.Bind}, c.Join...) {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return fmt.Errorf("cluster config: address %q: %w", addr, err)
		}
	}
	return nil
}

func orDefault[T comparable](v, def T) T {
	var zero T
	if v == zero {
		return def
	}
	return v
}

// withPort adds port to host unless it already has one. It puts a bare IPv6 address in brackets.
func withPort(host, port string) string {
	if _, _, err := net.SplitHostPort(host); err == nil {
		return host
	}
	if ip := net.ParseIP(host); ip != nil {
		return net.JoinHostPort(host, port)
	}
	return host + ":" + port
}
