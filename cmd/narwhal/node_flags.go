//go:build linux

package main

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/internal/durationflag"
	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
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
	poolsFile           string
	labels              []string // key=value
	jobEnv              []string
	allow               flags.Allow
	voterOnly, noVoter  bool
	sizes               sizeFlags
	webhooks            webhookFlags
	access              accessFlags
	tls                 tlsFlags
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

func (c *nodeFlags) register(f *pflag.FlagSet) {
	f.StringVar(&c.DataDir, "data-dir", "/var/lib/narwhal",
		"store the node's identity, Raft log, git mirrors and job data in this `directory`; only one process can "+
			"use it")
	f.StringVar(&c.Name, "name", "",
		"`name` of the node, also the value of its \"node\" label (default: the hostname up to the first dot)")
	help.AddSection(f, "Network flags", c.registerNetwork)
	help.AddSection(f, "HTTPS flags", c.tls.register)
	help.AddSection(f, "Cluster flags", c.registerCluster)
	help.AddSection(f, "Job flags", c.registerJob)
	help.AddSection(f, "Docker flags", c.registerDocker)
	help.AddSection(f, "Git flags", c.registerGit)
	help.AddSection(f, "Storage flags", c.registerStorage)
	help.AddSection(f, "Integration flags", c.registerIntegration)
	help.AddSection(f, "Access flags", c.access.register)
	help.AddSection(f, webhookSection, c.webhooks.register)
	c.log.Register(f)
}

func (c *nodeFlags) registerNetwork(f *pflag.FlagSet) {
	f.StringVar(&c.API.Listen, "listen", ":9797",
		"serve the HTTP API, the web UI and incoming webhooks on this `host:port`")
	f.StringVar(&c.API.Advertise, "api-advertise", "",
		"advertise this `host:port` as the address of the HTTP API (default: detected)")
	f.StringVar(&c.Cluster.Listen, "cluster-listen", ":9898",
		"listen on this `host:port` for all traffic between nodes, both TCP and UDP")
	f.StringVar(&c.Cluster.Advertise, "cluster-advertise", "",
		"advertise this `host:port` to other nodes as the cluster address (default: detected)")
	f.StringVar(&c.API.URL, "url", "",
		"public `URL` of the web UI, passed to steps as NARWHAL_URL (default: this node's HTTP address)")
	f.BoolVar(&c.API.Forward, "forward", false,
		"forward writes to the leader instead of redirecting them with 307; live streams are always forwarded")
}

func (c *nodeFlags) registerCluster(f *pflag.FlagSet) {
	f.StringSliceVar(&c.Cluster.Join, "join", nil,
		"join the cluster of this `host`, or host:port if the port is not 9898; repeatable; \"auto\" finds the "+
			"token's cluster on the subnet by mDNS (default: bootstrap a new cluster)")
	f.BoolVar(&c.Cluster.MDNS, "mdns", true,
		"advertise this node's cluster address on its subnet, for nodes that start with --join auto")
	f.StringVar(&c.Cluster.Token, "token", "",
		"join token, needed for the first start with --join; it is in the file join-token in every node's data "+
			"directory")
	f.StringVar(&c.tokenFile, "token-file", "",
		"read the join token from this `file`, which keeps it out of the process list")
	f.BoolVar(&c.voterOnly, "voter-only", false, "act as a witness: vote in elections, but run no jobs")
	f.BoolVar(&c.noVoter, "no-voter", false, "run jobs, but never vote in elections")
	durationflag.Var(f, &c.Cluster.Heartbeat, "heartbeat", 500*time.Millisecond,
		"election timeout: time without contact from the leader before an election, at least 50ms; a leader whose "+
			"process exits is replaced at once")
	durationflag.Var(f, &c.Liveness.SuspectAfter, "suspect-after", link.DefaultSuspect,
		"time without contact before a node gets no new jobs")
	durationflag.Var(f, &c.Liveness.LostAfter, "lost-after", link.DefaultLost,
		"time without contact before a node's jobs are rescheduled; must exceed --suspect-after; the leader's "+
			"value applies")
	durationflag.Var(f, &c.Liveness.RestartWithin, "restart-within", time.Minute,
		"if narwhal stops but its host responds, wait this long instead of --lost-after before rescheduling its "+
			"Docker jobs; 0s disables this")
	f.Uint64Var(&c.Cluster.SnapshotEntries, "snapshot-entries", 8192,
		"number of Raft log entries between snapshots, at least 1; fewer shorten the log and restarts, but cost "+
			"more with a large state")
	durationflag.Var(f, &c.Cluster.SnapshotInterval, "snapshot-interval", 30*time.Second,
		"how often a voter checks whether a Raft snapshot is due, at least 1s")
	f.StringVar(&c.poolsFile, "pools-file", "",
		"create and destroy machines for workers with the commands in this YAML `file`; use the same contents on all "+
			"nodes that can vote")
	f.BoolVar(&c.API.AllowDrill, "allow-drill", false, "let an admin crash this node with \"narwhal drill\"")
}

func (c *nodeFlags) registerJob(f *pflag.FlagSet) {
	f.StringVar(&c.Worker.Executor.Kind, "executor", "docker",
		"how steps run: docker, or process (no isolation; CPU and memory limits need cgroup access)")
	f.StringSliceVar(&c.labels, "label", nil,
		"add a `key=value` label that jobs can require; os, arch and node are reserved, and voters are spread "+
			"across the values of zone; repeatable")
	f.StringSliceVar(&c.Worker.ReservedFor, "reserve-for", nil,
		"run only the jobs that match this `pattern`, and none from forks: a repository (acme/api), a group (acme/**) "+
			"or a protected environment (acme/api:production); repeatable")
	f.BoolVar(&c.Worker.PlanOnly, "plan-only", false,
		"run only plan jobs, which read pipeline files, and leave all steps to other nodes and to workers")
	c.allow.Register(f)
	addJobHomeFlag(f, &c.Worker.Executor.Home)
	addJobEnvFlag(f, &c.jobEnv)
	f.StringVar(&c.sizes.cpu, "cpu", "", "`CPUs` to offer to jobs, such as 4 or 500m (default: all of the host's)")
	f.StringVar(&c.sizes.memory, "memory", "",
		"memory `size` to offer to jobs, such as 8Gi (default: 90% of the host's, leaving at least 256Mi)")
	f.StringVar(&c.sizes.disk, "disk", "",
		"disk `size` to offer to jobs, such as 50Gi (default: 90% of the free space in --data-dir)")
	durationflag.Var(f, &c.Worker.StopGrace, "stop-grace", 10*time.Second,
		"time between SIGTERM and SIGKILL when a step is stopped, at most 45s")
	f.StringVar(&c.sizes.logLimit, "log-limit", "64Mi",
		"`size` at which a job's log is truncated; the job keeps running")
}

func (c *nodeFlags) registerDocker(f *pflag.FlagSet) {
	f.StringVar(&c.dockerSocket, "docker-socket", "",
		"absolute `path` of the Docker socket, such as /run/user/1000/docker.sock for rootless Docker; "+
			"DOCKER_HOST is ignored (default: the standard socket)")
	f.BoolVar(&c.Worker.Executor.CopyBinary, "copy-binary", false,
		"copy the narwhal binary into --data-dir and mount that copy in jobs; needed if the node runs in a container")
	f.StringVar(&c.Worker.DefaultImage, "default-image", "ubuntu", "`image` for jobs that do not specify one")
	f.StringVar((*string)(&c.Worker.Executor.Pull), "pull", string(executor.PullIfNotPresent),
		"when to pull images: if-not-present, always or never")
	f.BoolVar(&c.Worker.Executor.ShareImages, "share-images", true,
		"copy image layers from and to other nodes, so that only one node downloads them from the registry")
	f.BoolVar(&c.Worker.Executor.Views, "mount-caches", true,
		"unpack large caches, tools and checkouts once, and mount them in jobs; a privileged container on this host does that")
	durationflag.Var(f, &c.Worker.Executor.PackageExpiry, "package-cache", 24*time.Hour,
		"how long to reuse the packages installed by \"dependencies\" as a cached image; 0 installs them in every job")
	addBuilderFlags(f, &c.Worker.Executor.Builder)
	f.IntVar(&c.Worker.Executor.WarmContainers, "warm", 1,
		"pre-warmed containers per recently used image, 0 to 4; a burst adds more, up to 4 in total; "+
			"0 disables pre-warming")
	f.StringVar(&c.jobNetworks, "job-networks", executor.DefaultPool.String(),
		"IPv4 `CIDR` range for job networks, with a prefix length of 8 to 21; each job with services takes 16 "+
			"addresses; must not overlap your LAN")
	f.BoolVar(&c.Worker.Executor.NewNamespaces, "new-namespaces", false,
		"give each job a new network namespace and host name; jobs then start more slowly")
	f.Int64Var(&c.Worker.Executor.MaxProcesses, "job-processes", executor.DefaultPids,
		"maximum number of processes and threads of a job, at least 64")
	f.BoolVar(&c.Worker.Executor.Firewall, "job-firewall", true,
		"block job containers from the ports of all nodes with nftables; if that fails, the node warns, or "+
			"refuses to start if this flag was set explicitly")
	durationflag.Var(f, &c.Worker.KeepFailed, "keep-failed", 0,
		"how long to keep a failed job's container and checkout for \"narwhal shell\", at most 1h (default: they "+
			"are not kept)")
}

func (c *nodeFlags) registerGit(f *pflag.FlagSet) {
	f.StringSliceVar(&c.Worker.Git.Protocols, "allow-protocol", []string{"https", "ssh"},
		"protocols allowed for fetching repositories: https, ssh, http, git or file; repeatable")
	f.StringSliceVar(&c.Worker.Git.SubmoduleHosts, "submodule-host", nil,
		"another `host` or host:port that submodules may be fetched from, without credentials; repeatable")
	f.StringVar(&c.Worker.Git.CredentialsFile, "git-credentials-file", "",
		"`file` (mode 600) with one https://user:token@host line per git server and \"#\" for comments; reloaded "+
			"when it changes")
	f.BoolVar(&c.Intake.CatchUp, "catch-up", true,
		"check remotes for pushes that no webhook reported, and build them; use the same value on all nodes")
}

func (c *nodeFlags) registerStorage(f *pflag.FlagSet) {
	f.BoolVar(&c.Storage.Logs.Replicate, "copy-logs", true,
		"replicate each job log to a second node while it is written")
	f.StringVar(&c.sizes.keepLogs, "keep-logs", "10Gi",
		"total `size` of finished jobs' logs on this node, including replicas; the least recently read are "+
			"evicted first")
	durationflag.Var(f, &c.Storage.Logs.Retention, "keep-logs-for", 30*24*time.Hour,
		"how long to keep a finished job's log after it was last read")
	f.StringVar(&c.sizes.keepFiles, "keep-files", "20Gi",
		"total `size` of caches and artifacts on this node; the least recently used caches are evicted first")
	f.StringVar(&c.sizes.diskHigh, "disk-high", "85%",
		"`threshold` at which eviction of images, mirrors, caches and old logs starts: a percentage in use, or a "+
			"size that must stay free; if eviction cannot get below it, the node accepts no jobs")
	f.StringVar(&c.sizes.diskLow, "disk-low", "75%",
		"`threshold` at which eviction stops, in the same format as --disk-high")
	durationflag.Var(f, &c.Storage.Repair.After, "repair-after", 10*time.Minute,
		"how long a node may be offline before its data is re-replicated; there is no delay if the node has left")
	f.StringVar(&c.sizes.repairRate, "repair-rate", "16Mi",
		"limit this node's re-replication traffic to this `size` per second")
	durationflag.Var(f, &c.Storage.Repair.ScrubInterval, "scrub-every", 24*time.Hour,
		"how often to verify the checksums of logs, archives and bundles, at a quarter of --repair-rate; corrupt "+
			"files are fetched again")
	f.StringVar(&c.Storage.Bucket.URL, "blob-bucket", "",
		"`URL` of a bucket for finished logs, artifacts and caches: s3://BUCKET, gs://BUCKET, azblob://CONTAINER "+
			"or file:///DIR; use the same value on all nodes (default: no bucket)")
	f.StringVar(&c.sizes.bucketCaches, "bucket-caches", "100Gi",
		"total `size` of caches in the bucket; the least recently used are evicted first")
	durationflag.Var(f, &c.Storage.Bucket.SweepInterval, "sweep-every", time.Hour,
		"how often to delete expired and unreferenced files from the bucket and, at least every 10 minutes, from this node")
	f.StringVar(&c.BackupDir, "backup-dir", "",
		"existing `directory` for the backups that the setting backup-every schedules; use the same value on all "+
			"nodes (default: the bucket)")
}

func (c *nodeFlags) registerIntegration(f *pflag.FlagSet) {
	f.StringVar(&c.Intake.AMQP, "amqp", "",
		"receive commits from and send events to the RabbitMQ at this `URL` (amqp://user:password@host:port/); "+
			"separate several with commas for failover; use the same value on all nodes")
	f.StringVar(&c.amqpFile, "amqp-file", "",
		"read the RabbitMQ URLs from this `file`, one per line, which keeps passwords out of the process list")
	f.StringVar(&c.OTLPEndpoint, "otlp", "",
		"send a trace of each build to the OpenTelemetry collector at this `URL`, such as http://host:4318")
}
