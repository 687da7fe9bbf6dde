package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/link"
)

// nodeFlags holds the flags of `narwhal node`. Most flags set a field of the embedded Config directly. The other fields
// hold the flags that complete must parse or read first.
type nodeFlags struct {
	node.Config

	tokenFile, amqpFile string
	dockerSocket        string
	jobNetworks         string
	labels              []string // key=value
	voterOnly, noVoter  bool
	sizes               sizeFlags
	webhooks            webhookConfig
	access              accessConfig
	log                 flags.Log
}

// sizeFlags holds the unparsed flags that are quantities, such as 8Gi, 500m or 85%.
type sizeFlags struct {
	cpu, memory, disk       string
	logLimit, keepLogs      string
	keepFiles, bucketCaches string
	repairRate              string
	diskHigh, diskLow       string
}

func nodeCommand() *cobra.Command {
	var cfg nodeFlags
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
			cfg.Worker.Executor.RequireFirewall = cfg.Worker.Executor.Firewall && cmd.Flags().Changed("job-firewall")
			if err := cfg.complete(); err != nil {
				return exit.Misuse("%w", err)
			}
			return runNode(cmd.Context(), cfg.Config, cfg.log)
		},
	}
	cfg.register(cmd.Flags())
	return cmd
}

// runNode adds the settings that come from the process to cfg, and runs the node.
func runNode(ctx context.Context, cfg node.Config, logFlags flags.Log) (err error) {
	cfg.Version, cfg.Worker.Git.Env = version, checkout.Environment(os.Getenv)
	if cfg.Worker.Executor.Binary, err = executable(); err != nil {
		return err
	}
	if cfg.Cluster.ApplyDelay, err = testApplyDelay(); err != nil {
		return err
	}
	log := logFlags.New(os.Stderr)
	raisePriority(log)
	err = node.Run(ctx, cfg, thisProcess(), log)
	// A restart cannot fix these errors, so the exit status tells the service manager not to try.
	for _, permanent := range []error{
		cluster.ErrForeign, cluster.ErrLeft, cluster.ErrSuperseded, cluster.ErrDamaged, cluster.ErrTwin,
		cluster.ErrProtocol, cluster.ErrMachine,
	} {
		if errors.Is(err, permanent) {
			return exit.Error{Code: exit.Foreign, Err: err}
		}
	}
	return err
}

func (c *nodeFlags) register(f *pflag.FlagSet) {
	f.StringVar(&c.DataDir, "data-dir", "/var/lib/narwhal", "where the node keeps its identity, log and builds")
	f.StringVar(&c.Name, "name", "", "the node's `name` for people (default: the host's)")
	f.StringVar(&c.OTLPEndpoint, "otlp", "", "send a trace of each build to this OpenTelemetry collector, as `http://host:4318` (default: to none)")
	c.registerAPI(f)
	c.registerCluster(f)
	c.registerWorker(f)
	c.registerIntake(f)
	c.registerStorage(f)
	c.log.Register(f)
}

func (c *nodeFlags) registerAPI(f *pflag.FlagSet) {
	f.StringVar(&c.API.Listen, "listen", ":9797", "`host:port` of the HTTP API")
	f.StringVar(&c.API.Advertise, "api-advertise", "", "`host:port` that others reach the HTTP API at (default: found out)")
	f.StringVar(&c.API.URL, "url", "", "the `URL` that people open, given to steps as NARWHAL_URL (default: this node's)")
	f.BoolVar(&c.API.Forward, "forward", false, "carry writes to the leader instead of answering 307")
	c.access.flags(f)
	f.BoolVar(&c.API.AllowDrill, "allow-drill", false, "take part in drills: an admin may then crash this node")
}

func (c *nodeFlags) registerCluster(f *pflag.FlagSet) {
	f.StringVar(&c.Cluster.Listen, "cluster-listen", ":9898", "`host:port` of everything node to node, TCP and UDP")
	f.StringVar(&c.Cluster.Advertise, "cluster-advertise", "", "`host:port` that others reach the cluster port at (default: found out)")
	f.StringSliceVar(&c.Cluster.Join, "join", nil, "`host` of any node of the cluster to join, with a port if it is not 9898; may be given more than once")
	f.StringVar(&c.Cluster.Token, "token", "", "the cluster's join `token`, for the first start with --join")
	f.StringVar(&c.tokenFile, "token-file", "", "a `file` with the join token, so that it stands in no argument list")
	f.BoolVar(&c.voterOnly, "voter-only", false, "a witness: votes, but runs no jobs")
	f.BoolVar(&c.noVoter, "no-voter", false, "runs jobs, but never votes")
	f.DurationVar(&c.Cluster.Heartbeat, "heartbeat", 500*time.Millisecond, "how long without the leader until another is elected")
	f.Uint64Var(&c.Cluster.SnapshotEntries, "snapshot-entries", 8192, "how many log entries a voter takes a snapshot of its state after")
	f.DurationVar(&c.Cluster.SnapshotInterval, "snapshot-interval", 30*time.Second, "how often a voter looks whether a snapshot is due")
	f.DurationVar(&c.Liveness.SuspectAfter, "suspect-after", link.DefaultSuspect, "how long a node may be silent until it gets no new jobs")
	f.DurationVar(&c.Liveness.LostAfter, "lost-after", link.DefaultLost, "how long a node may be silent until its jobs run elsewhere")
	f.DurationVar(&c.Liveness.RestartWithin, "restart-within", time.Minute, "how long jobs in containers are left on a machine that is there while narwhal is not")
}

func (c *nodeFlags) registerWorker(f *pflag.FlagSet) {
	f.StringVar(&c.Worker.Executor.Kind, "executor", "docker", "how steps run: `docker`, or process, which isolates nothing")
	f.StringVar(&c.dockerSocket, "docker-socket", "", "the `path` of the Docker engine's socket, such as that of a rootless one (default: the usual one)")
	f.StringVar(&c.Worker.DefaultImage, "default-image", "ubuntu", "the `image` of jobs that name none")
	f.StringSliceVar(&c.labels, "label", nil, "a label that jobs can ask for, as `key=value`; may be given more than once")
	f.StringVar(&c.sizes.cpu, "cpu", "", "the `CPUs` to offer to jobs, such as 4 or 500m (default: the machine's)")
	f.StringVar(&c.sizes.memory, "memory", "", "the `memory` to offer to jobs, such as 8Gi (default: the machine's, less a reserve)")
	f.StringVar(&c.sizes.disk, "disk", "", "the `disk` to offer to jobs, such as 50Gi (default: what is free below --data-dir)")
	f.IntVar(&c.Worker.Executor.WarmContainers, "warm", 1, "how many containers are kept ready for an image in use, 4 of all images at most; 0 is none")
	f.StringVar((*string)(&c.Worker.Executor.Pull), "pull", string(executor.PullIfNotPresent), "when an image is asked for at its registry: `if-not-present`, always or never")
	f.StringVar(&c.jobNetworks, "job-networks", executor.DefaultPool.String(), "the `prefix` of IPv4 addresses that the networks of jobs have theirs from, from /8 to /21")
	f.Int64Var(&c.Worker.Executor.MaxProcesses, "job-processes", executor.DefaultPids, "how many processes and threads a job's container has at most")
	f.BoolVar(&c.Worker.Executor.Firewall, "job-firewall", true, "keep jobs off the ports of all nodes, by nftables; a node that can't goes on, unless this is given")
	f.StringSliceVar(&c.Worker.Git.Protocols, "allow-protocol", []string{"https", "ssh"}, "the `protocols` that repositories are fetched by: https, ssh, http, git, file")
	f.StringSliceVar(&c.Worker.Git.SubmoduleHosts, "submodule-host", nil, "other `hosts` that submodules may be fetched from, without credentials, such as github.com")
	f.StringVar(&c.Worker.Git.CredentialsFile, "git-credentials-file", "", "a `file` with what git servers want by https, a line for each: https://user:token@host; read again when it changes")
	f.DurationVar(&c.Worker.StopGrace, "stop-grace", 10*time.Second, "how long a step has after TERM until KILL")
	f.DurationVar(&c.Worker.KeepFailed, "keep-failed", 0, "how long the container of a job that has failed stays for narwhal shell, 1h at most (default: it goes at once)")
}

func (c *nodeFlags) registerIntake(f *pflag.FlagSet) {
	c.webhooks.flags(f)
	f.StringVar(&c.Intake.AMQP, "amqp", "", "take commits from and send events to this RabbitMQ, as `amqp://user:password@host:port/`; better by NARWHAL_AMQP or --amqp-file, since it holds a password")
	f.StringVar(&c.amqpFile, "amqp-file", "", "a `file` with the URL of --amqp")
	f.BoolVar(&c.Intake.CatchUp, "catch-up", true, "ask remotes for what was pushed while no node could be told, and build it")
}

func (c *nodeFlags) registerStorage(f *pflag.FlagSet) {
	f.StringVar(&c.sizes.logLimit, "log-limit", "64Mi", "the `size` at which a job's log is cut")
	f.StringVar(&c.sizes.keepFiles, "keep-files", "20Gi", "the `size` of caches and artifacts that this node keeps")
	f.StringVar(&c.sizes.keepLogs, "keep-logs", "10Gi", "the `size` of ended jobs' logs that this node keeps, its own and copies of others'")
	f.DurationVar(&c.Storage.Logs.Retention, "keep-logs-for", 30*24*time.Hour, "how long ended jobs' logs are kept after they were last read")
	f.BoolVar(&c.Storage.Logs.Replicate, "copy-logs", true, "have a second node keep a copy of each log, as it is written")
	f.DurationVar(&c.Storage.Repair.After, "repair-after", 10*time.Minute, "how long a node may be away before second copies of what it holds are made on others")
	f.StringVar(&c.sizes.repairRate, "repair-rate", "16Mi", "the `size` that this node sends in a second, at most, to make copies again")
	f.DurationVar(&c.Storage.Repair.ScrubInterval, "scrub-every", 24*time.Hour, "how often this node compares what it keeps for others with its checksums")
	f.StringVar(&c.Storage.Bucket.URL, "blob-bucket", "", "the `URL` of a bucket for sealed logs, artifacts and caches: s3://, gs://, azblob:// or file://; the same on all nodes (default: they stay on nodes)")
	f.StringVar(&c.sizes.bucketCaches, "bucket-caches", "100Gi", "the `size` of caches in the bucket, above which the least recently used go")
	f.DurationVar(&c.Storage.Bucket.SweepInterval, "sweep-every", time.Hour, "how often the leader removes from the bucket what nobody needs any more")
	f.StringVar(&c.sizes.diskHigh, "disk-high", "85%", "how much of the disk may be in use, as a `share` or as a size that stays free, until what was least recently used goes: images, mirrors, caches, old logs")
	f.StringVar(&c.sizes.diskLow, "disk-low", "75%", "how much of the disk may be in use when enough has gone, as a `share` or a size; a node that finds nothing to remove takes no jobs")
}
