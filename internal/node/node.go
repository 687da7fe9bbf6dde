package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/meter"
	"github.com/codepr/narwhal/notice"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/sched"
	"github.com/codepr/narwhal/secret"
	"github.com/codepr/narwhal/trace"
	"github.com/codepr/narwhal/web"
)

// runNode is a node, from the bottom to the top:
//
//	cluster ── the log ──▶ replica ── the state ──▶ everything
//	   │ leads?                ▲ commands
//	   └──▶ dispatcher ────────┤◀── link ◀── every node's runner
//	        consumer, events ──┤
//	        API, webhooks ─────┘
//
// It stops in the reverse order: first nothing new is taken in, then the jobs are
// ended or left to be adopted while the leader can still be told, then leadership
// is handed over and the log closed.
func runNode(ctx context.Context, cfg nodeConfig, log *slog.Logger) error {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	raisePriority(log)
	if err := stayDown(ctx, cfg, log); err != nil || ctx.Err() != nil {
		return err
	}
	if err := lightenBallast(cfg.dataDir, log); err != nil {
		return err
	}
	public, err := (&net.ListenConfig{}).Listen(ctx, "tcp", cfg.listen)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	defer func() { _ = public.Close() }()
	n, err := openNode(ctx, cfg, public, log)
	if err != nil {
		return err
	}
	defer n.close()
	if err := n.join(ctx); err != nil {
		return err
	}
	if err := n.assemble(ctx, leave); err != nil {
		return err
	}

	core := newStage(ctx, "core")
	core.start("cluster", n.cluster.Run)
	core.start("log", n.proposer.Run)
	core.start("node streams", func(ctx context.Context) error {
		return besideCluster(ctx, n.link.Run(ctx, n.cluster.Listener(alpnLink)))
	})

	work := newStage(ctx, "work")
	work.start("dead nodes", func(ctx context.Context) error { return n.nodes.lines.watch(ctx, n.cluster) })
	work.start("leader", n.lead)
	work.start("copies", n.copier.Run)
	work.start("old logs", n.expireLogs)
	work.start("webhooks", n.hooks.Run)
	work.start("ballast", n.keepBallast)
	scrubber := n.scrubber()
	work.start("scrub", scrubber.run)
	work.start("lost copies", scrubber.restock)
	work.start("rotten blobs", scrubber.repair)
	if n.bucket != nil {
		work.start("bucket", n.bucket.Run)
		work.start("bucket's queue", n.minder().run)
	}
	if n.publisher != nil {
		work.start("RabbitMQ", n.publisher.Run)
	}
	if n.traces != nil {
		work.start("traces", n.traces.Run)
	}
	if n.runner != nil {
		work.start("firewall", n.keepJobsOff)
		work.start("runner", n.runner.Run)
	}

	front := newStage(ctx, "front")
	front.start("API", func(ctx context.Context) error {
		select { // the address to join at is known from then on
		case <-n.cluster.Ready():
		case <-ctx.Done():
			return nil
		}
		n.announce()
		return besideCluster(ctx, n.api.Run(ctx, n.guard.listener(public), n.cluster.Listener(alpnHTTP)))
	})
	return runStages(ctx, core, work, front)
}

// besideCluster takes the end of what serves on the cluster's port. Where the port
// was closed under it, the cluster has ended, and it is for that to say why.
func besideCluster(ctx context.Context, err error) error {
	if errors.Is(err, net.ErrClosed) {
		<-ctx.Done()
		return nil
	}
	return err
}

// node holds the parts of a running node.
type node struct {
	cfg     nodeConfig
	log     *slog.Logger
	apiAddr string // host:port

	meter      *meter.Meter
	turns      turns
	traces     *trace.Exporter // nil where nobody wants them
	guard      *guard
	replica    *replica.Replica
	cluster    *cluster.Cluster
	proposer   proposer
	dispatcher *sched.Dispatcher
	link       *link.Server
	nodes      nodes
	bundles    *bundle.Store
	secrets    *secret.Box
	blobs      blobs
	sealed     sealedLogs
	suspects   suspects
	shelf      *copies.Shelf
	copier     *copies.Copier
	bucket     *bucketRoad // nil without --blob-bucket
	load       *load
	runner     *workshop        // nil on a witness
	publisher  *agent.Publisher // nil without RabbitMQ
	broker     agent.Broker
	inbox      *inbox.Inbox
	hooks      *agent.Hooks
	api        *api.Server
	notices    *notice.Poster
	auth       *access.Auth

	engineWarnings executor.EngineWarnings

	ledTerm atomic.Uint64 // the last term in which this node was leader and applied its backlog
}

// openNode opens the data directory and the cluster port. A founder's token can
// be had from then on.
func openNode(ctx context.Context, cfg nodeConfig, public net.Listener, log *slog.Logger) (*node, error) {
	apiAddr, err := reachable(cfg.apiAdvertise, public.Addr(), cfg.join)
	if err != nil {
		return nil, err
	}
	if cfg.url == "" {
		cfg.urlFound = true
		cfg.url = "http://" + apiAddr
	}
	offer, err := cfg.offer(apiAddr)
	if err != nil {
		return nil, err
	}
	if err := haveTools(ctx, cfg); err != nil {
		return nil, err
	}
	n := &node{cfg: cfg, log: log, apiAddr: apiAddr, replica: replica.New(), guard: &guard{}}
	if n.engineWarnings, err = checkEngine(ctx, cfg); err != nil {
		return nil, err
	}
	n.meter = n.newMeter()
	n.turns.each = append(n.turns.each, n.meter.Turns.Count)
	n.replica.Tell(n.turns.seen)
	machine, err := withApplyDelay(n.replica, func() cluster.Stats { return n.cluster.Stats() })
	if err != nil {
		return nil, err
	}
	if n.bucket, err = openBucket(ctx, cfg, log.With("part", "bucket")); err != nil {
		return nil, err
	}
	n.cluster, err = cluster.Open(cluster.Config{
		DataDir: cfg.dataDir, Bind: cfg.clusterListen, Advertise: cfg.clusterAdvertise, Join: cfg.join, Token: cfg.token,
		Role: cfg.role(), Offer: offer, HeartbeatTimeout: cfg.heartbeat, Guard: n.guard.listener,
		SnapshotThreshold: cfg.snapshotEntries, SnapshotInterval: cfg.snapshotInterval,
	}, machine, log.With("part", "cluster"))
	if err != nil {
		return nil, errors.Join(err, n.bucket.close())
	}
	return n, ctx.Err()
}

// join gets the node into its cluster, and writes down how to reach it.
func (n *node) join(ctx context.Context) error {
	if err := n.cluster.Join(ctx); err != nil {
		return err
	}
	id := n.cluster.Identity()
	err := n.bucket.claim(ctx, id.ClusterID)
	if err != nil {
		return err
	}
	if n.auth, err = access.NewAuth(id.APISecret, time.Now); err != nil {
		return err
	}
	return writeHandles(n.cfg.dataDir, handles{
		ID: id.NodeID, Name: n.cfg.name, API: "http://" + n.apiAddr, Cluster: n.cluster.Addr().String(),
		token: n.auth.Token(), join: n.cluster.Token(),
	}, n.log)
}

// assemble makes the parts. It starts nothing.
func (n *node) assemble(ctx context.Context, leave context.CancelFunc) error {
	if err := n.openTraces(); err != nil {
		return err
	}
	id := n.cluster.Identity()
	n.proposer = proposer{replica.NewProposer(n.cluster, time.Now, oldest{n.cluster, n.replica.State}.limit), n.meter.Committed}
	n.dispatcher = sched.NewDispatcher(sched.Config{
		States: n.replica, Proposer: n.proposer, Membership: membership{n.cluster}, Now: time.Now,
		Log: n.log.With("part", "sched"), Suspect: n.cfg.suspect, Lost: n.cfg.lost,
		Restart: n.cfg.restart, Knock: func(ctx context.Context, id fsm.NodeID) (answers, refuses bool) {
			return n.cluster.Knock(ctx, string(id))
		},
	})
	n.nodes = newNodes(n.cluster)
	n.load = &load{tell: n.cluster.UpdateLoad}
	var err error
	if n.link, err = link.NewServer(n.dispatcher, cluster.PeerID); err != nil {
		return err
	}
	if n.bundles, err = bundle.Open(bundle.Config{Dir: filepath.Join(n.cfg.dataDir, "bundles"), Needed: n.needed, Fetch: n.nodes.fetchBundle}, n.log); err != nil {
		return err
	}
	n.suspects = make(suspects, 64)
	if n.blobs, err = n.openBlobs(); err != nil {
		return err
	}
	if err = n.openCopies(); err != nil {
		return err
	}
	if n.secrets, err = secret.New(id.APISecret); err != nil {
		return err
	}
	n.notices = n.poster()
	if !n.cfg.voterOnly {
		if err = n.openWorkshop(ctx, id); err != nil {
			return err
		}
	}
	if n.cfg.amqp != "" {
		n.broker = agent.Broker{URL: n.cfg.amqp, Name: n.cfg.name}
		if n.publisher, err = agent.NewPublisher(n.broker, n.log.With("part", "agent")); err != nil {
			return err
		}
	}
	return n.buildAPI(leave)
}

// openBlobs opens the store of what jobs leave.
func (n *node) openBlobs() (blobs, error) {
	store, err := blob.Open(blob.Config{
		Near: nearest(n.cluster),
		Dir:  filepath.Join(n.cfg.dataDir, "blobs"), Budget: n.cfg.blobBytes, Needed: n.needed, Limit: maxBlob,
		Fetch: n.nodes.fetchBlob(api.BlobPath, fsm.BlobArchive, n.bucket),
	}, n.log)
	return blobs{Store: store, self: fsm.NodeID(n.cluster.Identity().NodeID), kind: fsm.BlobArchive, bucket: n.bucket, peers: ranked(n.cluster), at: api.BlobPath, nodes: n.nodes, suspects: n.suspects}, err
}

// needed is what builds that go on still read. A node without the log can't tell.
func (n *node) needed() map[string]bool { return n.replica.State().Needed() }

// maxBlob is the most bytes of one archive.
const maxBlob = 4 << 30

// openWorkshop makes what runs jobs.
func (n *node) openWorkshop(ctx context.Context, id cluster.Identity) error {
	log := n.log.With("part", "runner")
	stream, err := link.NewClient(link.ClientConfig{
		Leaders: leaders{n.cluster}, Log: log,
		Dial: func(ctx context.Context, id fsm.NodeID) (net.Conn, error) {
			return n.cluster.DialNode(ctx, string(id), alpnLink)
		},
	})
	if err != nil {
		return err
	}
	if n.runner, err = newWorkshop(n.cfg, id, surroundings{
		calls: n.meter.Calls.Tracer(), parent: n.traceParent(),
		clearUp: nodeClearUp,
		leader:  stream, bundles: n.bundles, secrets: n.secrets, blobs: n.blobs, copies: n.copier, sealed: n.sealed, caches: cacheIndex{leaderDesk{leaders{n.cluster}, n.nodes}},
		silent: n.dispatcher.Told,
		full:   func(full bool) { n.load.change(func(l *cluster.Load) { l.Full = full }) },
		hangs:  func(hangs bool) { n.load.change(func(l *cluster.Load) { l.Hangs = hangs }) },
		others: func() bool { return others(n.cluster).runJobs() },
		use:    n.load.use,
	}, log); err != nil {
		return err
	}
	docker, ok := n.runner.executor.(*executor.Docker)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, enginePatience)
	defer cancel()
	if _, err := docker.Networks(ctx); err != nil {
		return fmt.Errorf("find the networks of jobs, which are kept off narwhal's ports: %w", err)
	}
	n.guard.refuse(docker.Local)
	n.reportEngine()
	return nil
}

func (n *node) buildAPI(leave context.CancelFunc) error {
	if err := n.openHooks(); err != nil {
		return err
	}
	var crash func(time.Duration) error
	if n.cfg.allowDrill {
		crash = crasher{n.cfg.dataDir}.crash
	}
	v := view{Cluster: n.cluster, drain: n.drain, resume: n.resume, logs: n.copier.Settled, left: leave, bucket: n.bucket}
	var err error
	n.api, err = api.New(api.Config{
		URL: n.cfg.url, Found: n.cfg.urlFound, Forward: n.cfg.forward, Version: version, LogsKept: n.cfg.logsKept(),
		Jobs:       api.JobSettings{DefaultImage: n.cfg.defaultImage, Forks: n.cfg.webhooks.forks},
		PublicRead: n.cfg.access.publicRead, RateLimit: n.cfg.access.rateLimit, TrustedProxies: n.cfg.access.trusted,
		Check: func(c fsm.Commit) error { return agent.CheckCommit(c, n.cfg.protocols) },
	}, api.Deps{
		State: n.replica, Proposer: n.proposer, Cluster: v, Transport: n.nodes, Logs: n.logs(),
		Explainer: explainer{n.dispatcher}, Bundles: bundles{n.bundles}, Blobs: n.blobs, Sealed: n.sealed, Giver: newGiver(n.stores(), n.cfg.repairBytes), Rooms: n.rooms(), Copies: n.copier, Sealer: n.secrets, Auth: n.auth,
		TestWebhook: n.notices.Test, Hooks: n.hooks, Deliveries: deliveries{n.inbox, n.hooks}, Commits: n.desk(), Heads: n.remoteHeads(), Inputs: n.declaredInputs(),
		Metrics: n.meter.Handler(), Measure: n.meter.Requests.Wrap, Debug: debugHandler(), Crash: crash,
		BacklogApplied: n.backlogApplied, Voters: v.voters, AnnounceCommit: n.cluster.AnnounceCommit,
	}, n.log.With("part", "api"))
	if err != nil {
		return err
	}
	return web.New(n.api, n.log.With("part", "web"))
}

func (n *node) close() {
	if n.runner != nil {
		n.runner.Close()
	}
	if n.inbox != nil {
		if err := n.inbox.Close(); err != nil {
			n.log.Warn("close the record of webhooks", "error", err)
		}
	}
	n.cluster.Close()
	if err := n.bucket.close(); err != nil {
		n.log.Warn("close the bucket", "error", err)
	}
}

// announce says on standard output what a person needs next. The join token is good
// for ever, so it is shown at a terminal and kept out of journals.
func (n *node) announce() {
	fmt.Fprintf(os.Stdout, "node %s is up, cluster %s\n", n.cfg.name, n.cluster.Identity().ClusterID)
	fmt.Fprintf(os.Stdout, "open (once):   %s\n", n.api.LoginURL())
	token := "--token-file " + filepath.Join(n.cfg.dataDir, joinTokenFile)
	if info, err := os.Stdout.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
		token = "--token " + n.cluster.Token()
	}
	fmt.Fprintf(os.Stdout, "the next node: narwhal node --join %s %s\n", joinHost(n.cluster.Self().Addr), token)
}

// joinHost leaves the default port out.
func joinHost(addr string) string {
	if host, port, err := net.SplitHostPort(addr); err == nil && port == cluster.DefaultPort {
		return host
	}
	return addr
}
