package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/lib/clock"
	"github.com/codepr/narwhal/internal/node/checklist"
	"github.com/codepr/narwhal/internal/node/connector"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/sched"
	"github.com/codepr/narwhal/secret"
	"github.com/codepr/narwhal/web"
)

// alpnLink is the TLS protocol name of the runners' streams to the leader on the cluster port.
const alpnLink = "h2"

// workerCleanupTimeout is short, because jobs that are left running count as lost if narwhal restarts too late.
const workerCleanupTimeout = 5 * time.Second

// earlierReleaseLease is the longest --lost-after that is safe on a node of an earlier release. Such a node does not
// report the value, so the leader waits this long before it gives up on the node's jobs with on_node_loss: fail.
const earlierReleaseLease = 5 * time.Minute

// open checks that the node can run jobs, and opens the data directory, the bucket and the cluster port. If it succeeds,
// the caller must call close.
func (n *node) open(ctx context.Context, bound net.Addr) (err error) {
	n.apiAddr = advertisedAddr(n.cfg.API.Advertise, bound, n.cfg.Cluster.Join)
	n.boundAddr, _ = bound.(*net.TCPAddr)
	if n.cfg.API.URL == "" {
		n.cfg.API.URL, n.urlDetected = n.defaultPublicURL(), true
	}
	info, err := n.gossipInfo()
	if err != nil {
		return err
	}
	if err := n.checkHost(ctx); err != nil {
		return err
	}
	n.meter = n.newMeter()
	n.timeline.subscribe(n.meter.Turns.Count)
	n.replica.OnApply(n.timeline.applied)
	n.bucket, err = storage.OpenBucket(ctx, n.cfg.Storage.Bucket.URL, n.cfg.DataDir, n.log.With("part", "bucket"))
	if err != nil {
		return err
	}

	if log, err := os.Stat(filepath.Join(n.cfg.DataDir, "raft", "raft.db")); err == nil {
		n.lastRun = log.ModTime()
	}

	c := n.cfg.Cluster
	machine := withApplyDelay(n.replica, c.ApplyDelay, func() cluster.Stats { return n.cluster.Stats() })
	n.cluster, err = cluster.Open(cluster.Config{
		DataDir: n.cfg.DataDir, Bind: c.Listen, Advertise: c.Advertise, Join: c.Join, Token: c.Token, Role: c.Role,
		HeartbeatTimeout: c.Heartbeat, SnapshotThreshold: c.SnapshotEntries, SnapshotInterval: c.SnapshotInterval,
		Offer: info, Guard: n.guard.listener, OnKeys: n.useKeys, Discover: n.findMembers,
		StateVersion: func() uint { return n.replica.State().Version() },
	}, machine, n.log.With("part", "cluster"))
	if err != nil {
		return errors.Join(err, n.bucket.Close())
	}
	n.peers, n.peerRoutes = peer.New(peerCluster{leaderWatcher{n.cluster}, n}), http.NewServeMux()
	return nil
}

// gossipInfo returns the description of this node that other nodes receive.
func (n *node) gossipInfo() (cluster.NodeInfo, error) {
	r, err := n.cfg.Worker.Capacity(n.cfg.DataDir)
	if err != nil {
		return cluster.NodeInfo{}, err
	}
	labels := n.cfg.Worker.Labels
	return cluster.NodeInfo{
		Name: n.cfg.Name, APIAddr: n.apiAddr, TLS: n.cfg.API.TLS.Enabled,
		Version: n.cfg.Version, Protocol: protocol, Oldest: oldestProtocol, State: fsm.StateVersion,
		CPU: r.CPU, Memory: r.Memory, Disk: r.Disk, OS: runtime.GOOS, Arch: runtime.GOARCH,
		Zone: labels["zone"], Labels: labels,
	}, nil
}

// join makes the node a member of its cluster, and writes the files that tell the CLI how to reach it.
func (n *node) join(ctx context.Context) error {
	if err := n.cluster.Join(ctx); err != nil {
		return err
	}
	if err := n.checkAPIAddr(); err != nil {
		return err
	}
	id := n.cluster.Identity()
	err := n.bucket.Claim(ctx, id.ClusterID)
	if err != nil {
		return err
	}
	n.clock = clock.Open(filepath.Join(n.cfg.DataDir, "clock.json"), id.NodeID)
	n.clock.ContinueFrom(n.lastRun)
	if n.auth, err = access.NewAuth(id.APISecret, n.clock.Now); err != nil {
		return err
	}
	n.auth.Generation = func() uint64 { return n.cluster.Identity().Generation }
	if n.secrets, err = secret.New(id.APISecret); err != nil {
		return err
	}
	return n.useKeys(id)
}

// assemble creates the parts that need the node's identity. It starts nothing. The API calls stop after the node has
// left the cluster.
func (n *node) assemble(ctx context.Context, stop context.CancelFunc) (err error) {
	if err := n.openTraces(); err != nil {
		return err
	}
	n.load = &gossipedLoad{publish: n.cluster.UpdateLoad, members: n.cluster.Members}
	n.proposer = proposer{
		awaitEpoch: n.awaitEpoch,
		Proposer:   replica.NewProposer(n.cluster, n.clock.Now, n.maxStateVersion), observeCommit: n.meter.Committed,
	}
	n.proposer.Clock = n.clock
	n.storage, err = storage.Open(n.cfg.DataDir, n.cfg.Storage, storage.Deps{
		Cluster: n.cluster, Peers: n.peers, Bucket: n.bucket, State: n.replica.State, UpdateLoad: n.load.update,
		Clock: n.clock,
		Propose: func(ctx context.Context, commands []fsm.Command) error {
			_, err := n.proposer.ProposeAll(ctx, commands)
			return err
		},
		OnArtifactsEvicted: n.reviseReport,
	}, n.log)
	if err != nil {
		return err
	}
	n.openHistory()
	n.dispatcher = n.newDispatcher()
	if n.link, err = link.NewServer(n.dispatcher, cluster.PeerID); err != nil {
		return err
	}
	n.notifier, n.forges = n.newNotifier(), forge.NewPool(n.openClusterSecret)
	if n.cfg.runsJobs() {
		if err := n.openWorker(); err != nil {
			return err
		}
		if err := n.guardPorts(ctx); err != nil {
			return err
		}
		n.reportEngineWarnings()
	}
	n.mirroring, n.gateway = n.newMirroring(), n.newGateway()
	if err := n.openBroker(); err != nil {
		return err
	}
	if err := n.openHTTPS(); err != nil {
		return err
	}
	n.addPeerRoutes()
	return n.openAPI(stop)
}

func (n *node) newDispatcher() *sched.Dispatcher {
	timeouts := n.cfg.Liveness
	return sched.NewDispatcher(sched.Config{
		States: n.replica, Proposer: n.proposer, Membership: membership{n.cluster},
		Now: time.Now, ClusterTime: n.clock.Now,
		Suspect: timeouts.SuspectAfter, Lost: timeouts.LostAfter, Restart: timeouts.RestartWithin,
		StepDown: n.cfg.Cluster.Heartbeat / 2, UnknownLease: earlierReleaseLease,
		UnknownStateVersion: unreportedStateVersion,
		Knock:               n.probeHost,
		Log:                 n.log.With("part", "sched"),
	})
}

func (n *node) openWorker() error {
	log := n.log.With("part", "runner")
	stream, err := link.NewClient(link.ClientConfig{
		Leaders: leaderWatcher{n.cluster}, Log: log,
		Dial: func(ctx context.Context, id fsm.NodeID) (net.Conn, error) {
			return n.cluster.DialNode(ctx, string(id), alpnLink)
		},
	})
	if err != nil {
		return err
	}
	cfg, stores := n.cfg, n.storage
	self := worker.Node{
		Identity: n.cluster.Identity(), Name: cfg.Name, Version: cfg.Version, DataDir: cfg.DataDir, URL: cfg.API.URL,
		SuspectAfter: cfg.Liveness.SuspectAfter, LostAfter: cfg.Liveness.LostAfter, Watermarks: cfg.Storage.Watermarks,
		LogLimit: cfg.Storage.Logs.Limit, LogBudget: cfg.Storage.Logs.Budget, LogRetention: cfg.Storage.Logs.Retention,
	}
	cfg.Worker.PublicRead = cfg.API.PublicRead
	n.worker, err = worker.New(cfg.Worker, self, worker.Deps{
		Leader: stream, Secrets: n.secrets, CleanupTimeout: workerCleanupTimeout, Credentials: worker.LeaderCredentials(n.peers),
		ActionsAPI: worker.LeaderActionsAPI(n.peers),
		Caches:     cacheindex.Client{Peers: n.peers}, Results: cacheindex.Client{Peers: n.peers}, GitPeers: gitPeers{n.peers},
		Bundles: &bundle.Store{Store: stores.Bundles.Store}, Blobs: stores.Archives, LogReplicator: stores.LogReplicator,
		Evictable: map[string]worker.FileStore{
			"archives": stores.EvictableArchives(), "bundles": stores.Bundles, "sealed logs": stores.EvictableLogs(),
		},
		Clock:        n.clock,
		ImagePeers:   imagePeers{n.peers.WithoutHeaderTimeout()},
		DockerTracer: n.meter.Calls.Tracer(), TraceParent: n.traceParent(), CheckIdentity: n.checkIdentityOnLeader,
		OthersRunJobs: n.peers.AnyRunsJobs, OnSilentNodes: n.observeHeartbeatResponse, OnLoad: n.load.recordUsage,
		OnDiskFull: func(full bool) { n.load.update(func(l *cluster.Load) { l.Full = full }) },
		OnDiskHung: func(hung bool) { n.load.update(func(l *cluster.Load) { l.Hangs = hung }) },
	}, log)
	return err
}

// guardPorts makes this node's listeners reject connections from its own jobs' containers.
func (n *node) guardPorts(ctx context.Context) error {
	docker, ok := n.worker.Docker()
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, worker.EngineTimeout)
	defer cancel()
	if _, err := docker.Networks(ctx); err != nil {
		return fmt.Errorf("list the job networks to block them from narwhal's ports: %w", err)
	}
	n.guard.block(docker.IsJobAddress)
	return nil
}

// openAPI creates the server for the API, the web UI and webhooks.
func (n *node) openAPI(stop context.CancelFunc) error {
	leave := &leaver{n: n, stop: stop}
	view := clusterView{Cluster: n.cluster, n: n, leaver: leave}
	logs := storage.LocalLogs{Copies: []*copies.ReplicaStore{n.storage.WorkerLogs.Files, n.storage.LogReplicas}}
	deps := api.Deps{
		State: n.replica, Proposer: n.proposer, Explainer: explainer{n.dispatcher}, BacklogApplied: n.backlogApplied,
		Cluster: view, Voters: view.voters, AnnounceCommit: n.cluster.AnnounceCommit, Transport: n.peers,
		Bundles: n.storage.Bundles, Blobs: n.storage.Archives, Sealed: n.storage.SealedLogs,
		ReplicateBundle: n.storage.Bundles.Replicate, BackupFiles: n.storage.WriteBackup, History: n.history,
		Audit: n.audit, PeerRoutes: n.peerRoutes, WorkerGateway: n.gateway,
		Sealer: n.secrets, Auth: n.auth, TestWebhook: n.notifier.Test,
		Metrics: n.meter.Handler(), Measure: n.meter.Requests.Wrap, Debug: debugHandler(n.cfg.Version),
	}
	if n.worker != nil { // a witness has neither jobs nor git
		logs.Own, deps.Rooms, deps.Inputs = n.worker.Logs(), n.worker, n.declaredInputs
		deps.PipelineFile = n.pipelineFile
		deps.ReadCommit = n.readCommit
	}
	deps.Logs, deps.Refs, deps.Opener = logs, n.listRemote, n.secrets
	deps.StartMirror, deps.RemoteBase = n.mirroring.Start, n.mirroring.Base
	deps.Backups = backupEncrypter{n}
	deps.Checklist = checklist.Service{Preview: n.preview, Forges: n.forges}.Checklist
	deps.Doctor = n.newDoctor()
	deps.Forges = connector.New(n.forges, n.cfg.Intake.Lookup)
	deps.CA = func() []byte { return n.cluster.Identity().CACert }
	deps.GatewayPin = func() string { return tunnel.NewKey(n.cluster.Identity().APISecret).Pin() }
	deps.Usage = (&usageCache{fetch: n.fetchUsage}).get
	deps.LogsOfEpoch = logs.OfEpoch
	deps.Remover = nodeRemover{n.storage, n.cluster}
	deps.Leaver = leave
	if n.cfg.API.AllowDrill {
		deps.Crash = n.crash
	}
	err := n.openWebhooks(&deps)
	if err != nil {
		return err
	}
	c := n.cfg.API
	n.api, err = api.New(api.Config{
		URL: c.URL, Found: n.urlDetected, Forward: c.Forward, Version: n.cfg.Version, LogsKept: c.LogExpiryNote,
		PublicRead: c.PublicRead, RateLimit: c.RateLimit, TrustedProxies: c.TrustedProxies, Check: n.checkCommit,
		Jobs:  api.JobSettings{DefaultImage: n.cfg.Worker.DefaultImage, Forks: n.cfg.Intake.Webhooks.Forks},
		Flags: n.settingFlags(), WebhookSecretPatterns: n.webhookSecretPatterns(), Now: n.clock.Now,
	}, deps, n.log.With("part", "api"))
	if err != nil {
		return err
	}
	return web.New(n.api, n.log.With("part", "web"))
}
