// Package node connects narwhal's packages into a running cluster node.
//
//	cluster ── Raft log ──▶ replica ── state ──▶ all other parts
//	   │ while leader           ▲ commands
//	   └──▶ dispatcher ─────────┤◀── link ◀── each node's runner
//	        consumer, events ───┤
//	        API, webhooks ──────┘
//
// Invariant: [Run] returns only after everything that it started has stopped. It keeps no global state and does not
// handle signals, so one process can run several nodes; see internal/testing/testnode.
//
// Start reading at [Run], which lists the loops of every node. The loops that run only on the leader are in leader.go,
// webhooks enter in webhooks.go, and assemble.go creates the parts.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/clock"
	"github.com/codepr/narwhal/internal/lib/stage"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/node/acme"
	"github.com/codepr/narwhal/internal/node/https"
	"github.com/codepr/narwhal/internal/node/mirroring"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/worker/gateway"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/meter"
	"github.com/codepr/narwhal/notice"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/sched"
	"github.com/codepr/narwhal/secret"
	"github.com/codepr/narwhal/trace"
)

// node holds the parts of a running node.
type node struct {
	cfg         Config
	process     Process
	log         *slog.Logger
	apiAddr     string       // the advertised host:port
	boundAddr   *net.TCPAddr // of the API port
	urlDetected bool         // cfg.API.URL was derived from apiAddr

	// Membership and replicated state.
	cluster    *cluster.Cluster
	replica    *replica.Replica
	proposer   proposer
	history    *history.Store
	peers      *peer.Client
	peerRoutes *http.ServeMux // served on the cluster port only; each part registers its own routes
	load       *gossipedLoad
	leaderTerm atomic.Uint64 // the last term in which this node was leader and applied its backlog

	clock          *clock.Clock
	lastRun        time.Time   // when an earlier process last wrote the Raft log; zero if none has
	clocksCompared atomic.Bool // all live voters have responded once

	// Scheduling and running jobs.
	dispatcher     *sched.Dispatcher
	link           *link.Server
	gateway        *gateway.Gateway
	worker         *worker.Worker // nil on a witness
	mirroring      *mirroring.Service
	engineWarnings executor.EngineWarnings
	secrets        *secret.Box
	storage        *storage.Storage
	bucket         *storage.Bucket // nil if there is none

	// Requests from outside the cluster.
	guard *portGuard
	https *https.Server // nil without TLS
	acme  *acme.Manager // nil without ACME
	auth  *access.Auth
	api   *api.Server
	inbox *inbox.Inbox
	hooks *agent.Hooks

	// Events, notifications and monitoring.
	broker    agent.Broker
	publisher *agent.Publisher // nil without RabbitMQ
	relay     *agent.Relay     // nil without RabbitMQ
	forges    *forge.Pool
	notifier  *notice.Notifier
	timeline  eventFanout
	meter     *meter.Meter
	traces    *trace.Exporter // nil if tracing is disabled
}

// Run runs a node until ctx is done, the node leaves its cluster, or one of its loops fails. If the host's address
// changes or the cluster was recovered, Run restarts the node.
func Run(ctx context.Context, cfg Config, process Process, log *slog.Logger) error {
	err := runOnce(ctx, cfg, process, log)
	for errors.Is(err, cluster.ErrMoved) || errors.Is(err, cluster.ErrRejoining) {
		log.Warn("restarting the node", "reason", err)
		err = runOnce(ctx, cfg, process, log)
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			return nil // a stop during the restart is a normal stop
		}
	}
	return err
}

// runOnce starts the node in three stages and stops them in reverse order. First the API stops accepting requests. Then
// jobs are stopped or left for adoption, while the leader can still be notified. Finally the node transfers leadership
// and closes the Raft log.
func runOnce(ctx context.Context, cfg Config, process Process, log *slog.Logger) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if err := waitForDrill(ctx, cfg, log); err != nil || ctx.Err() != nil {
		return err
	}
	if err := storage.ShrinkBallast(cfg.DataDir, log); err != nil {
		return err
	}
	public, err := (&net.ListenConfig{}).Listen(ctx, "tcp", cfg.API.Listen)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	defer func() { _ = public.Close() }()
	plain, err := listenPlain(ctx, cfg.API.TLS)
	if err != nil {
		return err
	}
	if plain != nil {
		defer plain.Close()
	}
	n := &node{cfg: cfg, process: process, log: log, replica: replica.New(), guard: &portGuard{}}
	if err := n.discover(ctx); err != nil {
		return err
	}
	if err := n.open(ctx, public.Addr()); err != nil {
		return err
	}
	defer n.close()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := n.join(ctx); err != nil {
		return err
	}
	if err := n.assemble(ctx, stop); err != nil {
		return err
	}
	return stage.Run(ctx, n.startCore(ctx), n.startWork(ctx), n.startFront(ctx, public, plain))
}

// The names of stages and loops appear in /debug/status and must not change.

// startCore starts the loops that everything else depends on.
func (n *node) startCore(ctx context.Context) *stage.Stage {
	s := stage.New(ctx, "core")
	s.Start("cluster", n.cluster.Run)
	s.Start("log", n.proposer.Run)
	s.Start("node streams", func(ctx context.Context) error {
		return ignorePortClosed(ctx, n.link.Run(ctx, n.cluster.Listener(alpnLink)))
	})
	return s
}

// startWork starts the background loops and the worker.
func (n *node) startWork(ctx context.Context) *stage.Stage {
	s := stage.New(ctx, "work")
	s.Start("dead nodes", n.peers.CloseDeadConns)
	s.Start("removed nodes", n.announceRemovals)
	s.Start("leader", n.runLeaderLoops)
	s.Start("clock", n.watchClock)
	s.Start("clock file", n.saveClock)
	s.Start("backups", n.runBackups)
	s.Start("copies", n.storage.LogReplicator.Run)
	s.Start("worker tunnels", n.gateway.Run)
	s.Start("worker logs", n.gateway.SealLogs)
	s.Start("history files", n.syncHistory)
	if n.process.SetGCPercent != nil {
		s.Start("gc tuning", n.tuneGC)
	}
	s.Start("old logs", n.storage.ExpireLogs)
	s.Start("unneeded files", n.storage.SweepArchives)
	s.Start("webhooks", n.runWebhooks)
	s.Start("ballast", func(ctx context.Context) error { return storage.KeepBallast(ctx, n.cfg.DataDir, n.log) })
	repairer := n.storage.NewLocalRepairer()
	s.Start("scrub", repairer.Scrub)
	s.Start("lost copies", repairer.RefetchMissing)
	s.Start("rotten blobs", repairer.RepairCorrupt)
	if n.bucket != nil {
		s.Start("bucket", n.bucket.Run)
		s.Start("bucket's queue", n.storage.MonitorUploads)
	}
	if n.publisher != nil {
		s.Start("RabbitMQ", n.publisher.Run)
		s.Start("RabbitMQ relay", n.relay.Run)
	}
	if n.advertises() {
		s.Start("mDNS", n.advertise)
	}
	if n.traces != nil {
		s.Start("traces", n.traces.Run)
	}
	if n.worker != nil {
		s.Start("firewall", n.runFirewall)
		s.Start("runner", n.worker.Run)
		s.Start("mirrors", n.mirroring.Run)
	} else {
		s.Start("disk", n.watchWitnessDisk)
	}
	return s
}

// startFront starts serving HTTP to clients and to other nodes.
func (n *node) startFront(ctx context.Context, public, plain net.Listener) *stage.Stage {
	s := stage.New(ctx, "front")
	s.Start("API", func(ctx context.Context) error {
		select {
		case <-n.cluster.Ready(): // the join address is now known
		case <-ctx.Done():
			return nil
		}
		n.printWelcome()
		n.reviseReport()
		return ignorePortClosed(ctx, n.serveAPI(ctx, public, plain))
	})
	if n.acme != nil {
		s.Start("ACME", n.acme.Run)
	}
	return s
}

// ignorePortClosed filters the result of a server on the cluster port. If the port was closed, the cluster loop has
// ended and will report the cause, so the server only waits to be stopped.
func ignorePortClosed(ctx context.Context, err error) error {
	if errors.Is(err, net.ErrClosed) {
		<-ctx.Done()
		return nil
	}
	return err
}

// printWelcome tells the operator how to log in and how to add a node.
func (n *node) printWelcome() {
	out := n.process.Stdout
	fmt.Fprintf(out, "node %s is up, cluster %s\n", n.cfg.Name, n.cluster.Identity().ClusterID)
	if n.process.Interactive || n.createdCluster() {
		fmt.Fprintf(out, "open (once):   %s\n", n.api.LoginURL())
	} else {
		fmt.Fprintf(out, "open:          %s (the admin token is in %s)\n",
			n.cfg.API.URL, filepath.Join(n.cfg.DataDir, apiTokenFile))
	}
	if c := n.cfg.API; c.TLS.Enabled && c.TLS.CertFile == "" && n.acme == nil {
		fmt.Fprintf(out, "log in:        narwhal login %s --ca-fingerprint %s\n",
			c.URL, tlstrust.FingerprintOf(n.cluster.Identity().CACert))
	}
	token := "--token-file " + filepath.Join(n.cfg.DataDir, joinTokenFile)
	if n.process.Interactive {
		token = "--token " + n.cluster.Token()
	}
	fmt.Fprintf(out, "add a node:    narwhal node --join %s %s\n", trimDefaultPort(n.cluster.Self().Addr), token)
}

// createdCluster reports whether this start of the node created a new cluster. A restored cluster is not new.
func (n *node) createdCluster() bool {
	id := n.cluster.Identity()
	return len(n.cfg.Cluster.Join) == 0 && id.Incarnation == 1 && id.Generation == 1
}

func (n *node) close() {
	if n.worker != nil {
		n.worker.Close()
	}
	if n.forges != nil {
		n.forges.CloseIdleConnections()
	}
	n.closeWebhooks()
	n.peers.Close()
	n.cluster.Close()
	if err := n.bucket.Close(); err != nil {
		n.log.Warn("cannot close the bucket", "error", err)
	}
}
