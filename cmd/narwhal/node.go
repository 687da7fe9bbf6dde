package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
)

// nodeConfig is what `narwhal node` was started with.
type nodeConfig struct {
	dataDir          string
	name             string
	listen           string // host:port of the HTTP API
	apiAdvertise     string // host:port that others reach it at
	clusterListen    string // host:port of everything node to node
	clusterAdvertise string
	join             []string
	token, tokenFile string
	url              string // what people reach the cluster at
	urlFound         bool   // url is this node's own address, since nobody has said one

	executor     string
	dockerSocket string // empty for the usual one
	engineHost   string // no flag: the engine that `narwhal run` found
	defaultImage string
	labels       []string
	cpu          string
	memory, disk string
	warm         int // containers made ahead for an image
	pull         string
	signIn       string // no flag: the command that gives a registry's credentials
	standalone   bool   // no flag: set by `narwhal run`, which has no other node
	jobNetworks  string
	jobProcesses int64
	jobFirewall  bool
	mustFirewall bool // the operator has said so: the node doesn't run without
	voterOnly    bool
	noVoter      bool

	webhooks       webhookConfig
	amqp           string
	amqpFile       string
	protocols      []string
	submoduleHosts []string
	gitFile        string // with git servers' credentials
	forward        bool

	allowDrill bool
	access     accessConfig
	otlp       string // where traces go; empty for nowhere

	heartbeat, suspect, lost, restart time.Duration
	grace, keepFailed                 time.Duration
	snapshotEntries                   uint64
	snapshotInterval                  time.Duration
	logLimit, keepLogs                string
	keepLogsFor                       time.Duration
	copyLogs                          bool
	catchUp                           bool
	repairAfter, scrubEvery           time.Duration
	repairRate                        string
	keepFiles                         string
	bucket                            string // its URL; empty for none
	sweepEvery                        time.Duration
	bucketCaches                      string
	diskHigh, diskLow                 string
	log                               flags.Log

	offered             pipeline.Resources // of cpu, memory and disk; 0 where not given
	logBytes, keepBytes int64              // of logLimit and keepLogs
	blobBytes           int64              // of keepFiles
	repairBytes         int64              // of repairRate, a second
	cacheBytes          int64              // of bucketCaches
	marks               runner.Marks       // of diskHigh and diskLow
	servicePool         netip.Prefix       // of jobNetworks
}

func nodeCommand() *cobra.Command {
	var cfg nodeConfig
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Run a node: founds a cluster, or joins one with --join",
		Long: "Run a node of the cluster. On an empty data directory and without --join it founds a\n" +
			"cluster and prints the line that starts the next node. After the first start the data\n" +
			"directory decides; --join then only helps to find the others. Every flag can be given\n" +
			"as an environment variable: --data-dir as NARWHAL_DATA_DIR.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.FromEnvironment(cmd); err != nil {
				return err
			}
			cfg.mustFirewall = cfg.jobFirewall && cmd.Flags().Changed("job-firewall")
			if err := cfg.complete(); err != nil {
				return exit.Misuse("%w", err)
			}
			log := cfg.log.New(os.Stderr)
			err := runNode(cmd.Context(), cfg, log)
			for errors.Is(err, cluster.ErrMoved) {
				log.Warn("starting anew", "reason", err)
				err = runNode(cmd.Context(), cfg, log)
			}
			for _, settled := range []error{cluster.ErrForeign, cluster.ErrLeft, cluster.ErrSuperseded, cluster.ErrDamaged, cluster.ErrTwin, cluster.ErrProtocol, cluster.ErrMachine} {
				if errors.Is(err, settled) {
					return exit.Error{Code: exit.Foreign, Err: err}
				}
			}
			return err
		},
	}
	cfg.flags(cmd.Flags())
	return cmd
}

func (c *nodeConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&c.dataDir, "data-dir", "/var/lib/narwhal", "where the node keeps its identity, log and builds")
	f.StringVar(&c.name, "name", "", "the node's `name` for people (default: the host's)")
	f.StringVar(&c.listen, "listen", ":9797", "`host:port` of the HTTP API")
	f.StringVar(&c.apiAdvertise, "api-advertise", "", "`host:port` that others reach the HTTP API at (default: found out)")
	f.StringVar(&c.clusterListen, "cluster-listen", ":9898", "`host:port` of everything node to node, TCP and UDP")
	f.StringVar(&c.clusterAdvertise, "cluster-advertise", "", "`host:port` that others reach the cluster port at (default: found out)")
	f.StringSliceVar(&c.join, "join", nil, "`host` of any node of the cluster to join, with a port if it is not 9898; may be given more than once")
	f.StringVar(&c.token, "token", "", "the cluster's join `token`, for the first start with --join")
	f.StringVar(&c.tokenFile, "token-file", "", "a `file` with the join token, so that it stands in no argument list")
	f.StringVar(&c.url, "url", "", "the `URL` that people open, given to steps as NARWHAL_URL (default: this node's)")
	f.StringVar(&c.executor, "executor", "docker", "how steps run: `docker`, or process, which isolates nothing")
	f.StringVar(&c.dockerSocket, "docker-socket", "", "the `path` of the Docker engine's socket, such as that of a rootless one (default: the usual one)")
	f.StringVar(&c.defaultImage, "default-image", "ubuntu", "the `image` of jobs that name none")
	f.StringSliceVar(&c.labels, "label", nil, "a label that jobs can ask for, as `key=value`; may be given more than once")
	f.StringVar(&c.cpu, "cpu", "", "the `CPUs` to offer to jobs, such as 4 or 500m (default: the machine's)")
	f.StringVar(&c.memory, "memory", "", "the `memory` to offer to jobs, such as 8Gi (default: the machine's, less a reserve)")
	f.StringVar(&c.disk, "disk", "", "the `disk` to offer to jobs, such as 50Gi (default: what is free below --data-dir)")
	f.IntVar(&c.warm, "warm", 1, "how many containers are kept ready for an image in use, 4 of all images at most; 0 is none")
	f.StringVar(&c.pull, "pull", string(executor.PullIfNotPresent), "when an image is asked for at its registry: `if-not-present`, always or never")
	f.StringVar(&c.jobNetworks, "job-networks", executor.DefaultPool.String(), "the `prefix` of IPv4 addresses that the networks of jobs have theirs from, from /8 to /21")
	f.Int64Var(&c.jobProcesses, "job-processes", executor.DefaultPids, "how many processes and threads a job's container has at most")
	f.BoolVar(&c.jobFirewall, "job-firewall", true, "keep jobs off the ports of all nodes, by nftables; a node that can't goes on, unless this is given")
	f.BoolVar(&c.voterOnly, "voter-only", false, "a witness: votes, but runs no jobs")
	f.BoolVar(&c.noVoter, "no-voter", false, "runs jobs, but never votes")
	c.webhooks.flags(f)
	f.StringVar(&c.amqp, "amqp", "", "take commits from and send events to this RabbitMQ, as `amqp://user:password@host:port/`; better by NARWHAL_AMQP or --amqp-file, since it holds a password")
	f.StringVar(&c.amqpFile, "amqp-file", "", "a `file` with the URL of --amqp")
	f.StringSliceVar(&c.protocols, "allow-protocol", []string{"https", "ssh"}, "the `protocols` that repositories are fetched by: https, ssh, http, git, file")
	f.StringSliceVar(&c.submoduleHosts, "submodule-host", nil, "other `hosts` that submodules may be fetched from, without credentials, such as github.com")
	f.StringVar(&c.gitFile, "git-credentials-file", "", "a `file` with what git servers want by https, a line for each: https://user:token@host; read again when it changes")
	f.BoolVar(&c.catchUp, "catch-up", true, "ask remotes for what was pushed while no node could be told, and build it")
	f.BoolVar(&c.forward, "forward", false, "carry writes to the leader instead of answering 307")
	c.access.flags(f)
	f.BoolVar(&c.allowDrill, "allow-drill", false, "take part in drills: an admin may then crash this node")
	f.DurationVar(&c.heartbeat, "heartbeat", 500*time.Millisecond, "how long without the leader until another is elected")
	f.Uint64Var(&c.snapshotEntries, "snapshot-entries", 8192, "how many log entries a voter takes a snapshot of its state after")
	f.DurationVar(&c.snapshotInterval, "snapshot-interval", 30*time.Second, "how often a voter looks whether a snapshot is due")
	f.DurationVar(&c.suspect, "suspect-after", link.DefaultSuspect, "how long a node may be silent until it gets no new jobs")
	f.DurationVar(&c.lost, "lost-after", link.DefaultLost, "how long a node may be silent until its jobs run elsewhere")
	f.DurationVar(&c.restart, "restart-within", time.Minute, "how long jobs in containers are left on a machine that is there while narwhal is not")
	f.DurationVar(&c.grace, "stop-grace", 10*time.Second, "how long a step has after TERM until KILL")
	f.DurationVar(&c.keepFailed, "keep-failed", 0, "how long the container of a job that has failed stays for narwhal shell, 1h at most (default: it goes at once)")
	f.StringVar(&c.logLimit, "log-limit", "64Mi", "the `size` at which a job's log is cut")
	f.StringVar(&c.keepFiles, "keep-files", "20Gi", "the `size` of caches and artifacts that this node keeps")
	f.StringVar(&c.keepLogs, "keep-logs", "10Gi", "the `size` of ended jobs' logs that this node keeps, its own and copies of others'")
	f.DurationVar(&c.keepLogsFor, "keep-logs-for", 30*24*time.Hour, "how long ended jobs' logs are kept after they were last read")
	f.BoolVar(&c.copyLogs, "copy-logs", true, "have a second node keep a copy of each log, as it is written")
	f.DurationVar(&c.repairAfter, "repair-after", 10*time.Minute, "how long a node may be away before second copies of what it holds are made on others")
	f.StringVar(&c.repairRate, "repair-rate", "16Mi", "the `size` that this node sends in a second, at most, to make copies again")
	f.DurationVar(&c.scrubEvery, "scrub-every", 24*time.Hour, "how often this node compares what it keeps for others with its checksums")
	f.StringVar(&c.bucket, "blob-bucket", "", "the `URL` of a bucket for sealed logs, artifacts and caches: s3://, gs://, azblob:// or file://; the same on all nodes (default: they stay on nodes)")
	f.StringVar(&c.bucketCaches, "bucket-caches", "100Gi", "the `size` of caches in the bucket, above which the least recently used go")
	f.DurationVar(&c.sweepEvery, "sweep-every", time.Hour, "how often the leader removes from the bucket what nobody needs any more")
	f.StringVar(&c.diskHigh, "disk-high", "85%", "how much of the disk may be in use, as a `share` or as a size that stays free, until what was least recently used goes: images, mirrors, caches, old logs")
	f.StringVar(&c.diskLow, "disk-low", "75%", "how much of the disk may be in use when enough has gone, as a `share` or a size; a node that finds nothing to remove takes no jobs")
	f.StringVar(&c.otlp, "otlp", "", "send a trace of each build to this OpenTelemetry collector, as `http://host:4318` (default: to none)")
	c.log.Register(f)
}

// logsKept tells people why a log is gone.
func (c *nodeConfig) logsKept() string {
	return fmt.Sprintf(": nodes keep logs for %s after they were last read, and up to %s", days(c.keepLogsFor), c.keepLogs)
}

func days(d time.Duration) string {
	if day := 24 * time.Hour; d >= 2*day && d%day == 0 {
		return fmt.Sprintf("%d days", d/day)
	}
	return d.String()
}

func (c *nodeConfig) role() cluster.Role {
	switch {
	case c.voterOnly:
		return cluster.RoleVoterOnly
	case c.noVoter:
		return cluster.RoleNoVoter
	}
	return cluster.RoleAny
}

// reachable finds the host:port that others reach a listener at: what the
// operator said, else the address that was bound, else the one that routes to a
// peer.
func reachable(advertised string, bound net.Addr, peers []string) (string, error) {
	if advertised != "" {
		return advertised, nil
	}
	addr, ok := bound.(*net.TCPAddr)
	if !ok {
		return bound.String(), nil
	}
	if !addr.IP.IsUnspecified() {
		return addr.String(), nil
	}
	target := "192.0.2.1:9" // RFC 5737: only asks the routing table, nothing is sent
	if len(peers) > 0 {
		if host, _, err := net.SplitHostPort(peers[0]); err == nil {
			target = net.JoinHostPort(host, "9")
		} else {
			target = net.JoinHostPort(peers[0], "9")
		}
	}
	conn, err := net.Dial("udp", target)
	if err != nil {
		return net.JoinHostPort("127.0.0.1", fmt.Sprint(addr.Port)), nil // no network at all: a cluster of one host
	}
	defer func() { _ = conn.Close() }()
	host, _, err := net.SplitHostPort(conn.LocalAddr().String())
	if err != nil {
		return "", fmt.Errorf("find this host's address: %w", err)
	}
	return net.JoinHostPort(host, fmt.Sprint(addr.Port)), nil
}
