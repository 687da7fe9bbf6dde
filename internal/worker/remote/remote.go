// Package remote is `narwhal worker`: the runner of a node, connected to its cluster through tunnels.
//
// Invariant: a worker listens on no port, and has no key of the cluster. It holds nothing that the cluster still needs
// once it has reported a result.
//
// Start reading at [Run]. client.go keeps the stream to the leader, and dial.go opens the tunnels.
package remote

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/secret"
)

// Config holds the operator's settings for a worker.
type Config struct {
	ClientConfig
	Worker    worker.Config
	Storage   storage.Config // only the limits of local files apply
	Version   string
	Ephemeral bool
	OnStop    tunnel.StopMode
}

const (
	// cleanupTimeout is how long a stopping worker waits for its Docker engine. Unless it is restarting, it may have no next
	// start that would remove leftovers.
	cleanupTimeout        = 30 * time.Second
	restartCleanupTimeout = 5 * time.Second
	// farewellTimeout is how long the leader may take to take back the stopped jobs.
	farewellTimeout = 10 * time.Second
)

// process holds the parts of a running worker.
type process struct {
	cfg    Config
	client *Client
	worker *worker.Worker
	logs   *logSender
}

// Run runs a worker until it has stopped after ctx is done, has run its only job, or is revoked.
func Run(ctx context.Context, cfg Config) error {
	if err := storage.ShrinkBallast(cfg.Dir, cfg.Log); err != nil {
		return err
	}

	client, err := NewClient(cfg.ClientConfig)
	if err != nil {
		return err
	}
	defer client.Close()
	warnings, err := worker.CheckHost(ctx, &cfg.Worker.Executor, cfg.Dir, cfg.Log)
	if err != nil {
		return err
	}
	for _, text := range warnings.Texts() {
		cfg.Log.Warn(text)
	}
	if err := client.Join(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	if unused := unusedPermissions(cfg.Worker.Allow, client.currentIdentity().Welcome.Allow); len(unused) > 0 {
		cfg.Log.Warn("some entries of --allow have no effect; list at most 64, and use a token whose --allow has them",
			"entries", unused)
	}
	background, stopBackground := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBackground()
	p := &process{cfg: cfg, client: client}
	p.logs = &logSender{c: client, limit: cfg.Storage.Logs.Limit, ctx: background, logs: make(map[fsm.AttemptRef]*sentLog)}
	leader := watchedLeader{Client: client, failed: make(chan error, 1)}
	if err := p.openWorker(leader); err != nil {
		return err
	}
	defer p.worker.Close()
	var server sync.WaitGroup
	server.Go(func() { p.serveNodes(background) })
	server.Go(func() { _ = storage.KeepBallast(background, cfg.Dir, cfg.Log) }) // it logs its errors
	err = p.run(ctx, leader.failed)
	stopBackground()
	server.Wait()
	p.logs.wg.Wait()
	return err
}

// unusedPermissions returns the entries of a worker's --allow of which its token gives it nothing.
func unusedPermissions(offered, ofToken pipeline.Allowlist) (unused pipeline.Allowlist) {
	token := fsm.WorkerToken{Allow: ofToken}
	granted := token.Registration(fsm.Node{Allow: offered}).Allow.Permissions()
	for _, p := range offered.Permissions() {
		if !slices.ContainsFunc(granted, p.Covers) {
			unused = append(unused, p.String())
		}
	}
	return unused
}

func (p *process) openWorker(leader watchedLeader) error {
	cfg, c, id := p.cfg, p.client, p.client.currentIdentity()
	secrets, err := secret.New(id.SealKey)
	if err != nil {
		return err
	}
	archives, err := openFiles(c, fsm.BlobArchive, "blobs", cfg.Storage.ArchiveBudget, cfg.Log)
	if err != nil {
		return err
	}
	pushes, err := openFiles(c, fsm.BlobBundle, "bundles", 0, cfg.Log)
	if err != nil {
		return err
	}
	self := worker.Node{
		Identity: cluster.Identity{NodeID: string(c.id), ClusterID: id.Welcome.Cluster, Incarnation: id.Incarnation},
		Name:     id.Welcome.Name, Version: cfg.Version, DataDir: cfg.Dir, URL: id.Welcome.URL,
		Remote:       &fsm.Worker{Ephemeral: cfg.Ephemeral},
		SuspectAfter: link.DefaultSuspect, LostAfter: link.DefaultLost, Watermarks: cfg.Storage.Watermarks,
		LogLimit: cfg.Storage.Logs.Limit,
	}
	cleanup := cleanupTimeout
	if cfg.OnStop == tunnel.Keep {
		cleanup = restartCleanupTimeout
	}
	index := cacheindex.Client{Peers: c.peers}
	p.worker, err = worker.New(cfg.Worker, self, worker.Deps{
		Leader: leader, Secrets: secrets, Credentials: worker.LeaderCredentials(c.peers), CleanupTimeout: cleanup,
		ActionsAPI: worker.LeaderActionsAPI(c.peers),
		Blobs:      archives, Bundles: bundles{pushes}, Caches: caches{index, index, archives}, Results: index,
		LogReplicator: p.logs, GitRelay: c.relayGit, ForgeLogin: c.forgeLogin, OthersRunJobs: func() bool { return true },
		Evictable: map[string]worker.FileStore{"archives": archives, "bundles": pushes}, LocalCopies: archives.Store,
	}, cfg.Log)
	return err
}

// serveNodes serves the logs and shells of jobs on the connections that nodes have asked for.
func (p *process) serveNodes(ctx context.Context) {
	logs := storage.LocalLogs{Own: p.worker.Logs()}
	p.client.callbacks.Serve(ctx, &http.Server{
		Handler: api.WorkerHandler(logs.OfEpoch, p.worker, p.cfg.Log), ReadHeaderTimeout: openTimeout,
		IdleTimeout: 2 * time.Minute, ErrorLog: slog.NewLogLogger(p.cfg.Log.Handler(), slog.LevelDebug),
	})
}

// run runs jobs until the worker may exit. failed receives the error with which the cluster rejects it for good.
func (p *process) run(ctx context.Context, failed <-chan error) (err error) {
	running, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	ended := make(chan error, 1)
	var runner sync.WaitGroup
	defer runner.Wait()
	runner.Go(func() { ended <- p.worker.Run(running) })
	p.cfg.Log.Info("worker started", "name", p.client.currentIdentity().Welcome.Name, "id", p.client.id)
	var giveUp <-chan time.Time
	for signaled, waiting := ctx.Done(), true; waiting; {
		select {
		case err := <-ended:
			return err
		case <-signaled:
			signaled, giveUp = nil, p.beginStop()
		case <-giveUp:
			giveUp, waiting = time.After(time.Second), p.cfg.OnStop == tunnel.Drain && p.worker.Running() > 0
		case err = <-failed:
			waiting = false
		case <-p.client.done:
			waiting = false
			if p.client.currentIdentity().Spent {
				p.cfg.Log.Info("stopping, because this worker is ephemeral and its job has ended")
			}
		}
	}

	hasNoNextStart := err != nil || p.client.currentIdentity().Spent
	if docker, ok := p.worker.Docker(); ok && hasNoNextStart {
		docker.BeginShutdown(cleanupTimeout) // the first call sets the limit
	}

	if err != nil || p.cfg.OnStop != tunnel.Keep {
		stop(link.ErrRefused) // no restart will adopt the jobs
	}
	stop(nil)
	if err := errors.Join(err, <-ended); err != nil {
		return err
	}
	p.leave(context.WithoutCancel(ctx))
	return nil
}

// beginStop returns a channel that receives when the worker should no longer wait for the leader's response.
func (p *process) beginStop() <-chan time.Time {
	p.cfg.Log.Info("stopping", "jobs", p.worker.Running(), "on_stop", p.cfg.OnStop)
	p.worker.ExpectShutdown()
	p.client.announceStop(p.cfg.OnStop)
	if p.cfg.OnStop == tunnel.Keep || p.worker.Running() == 0 {
		return time.After(3 * time.Second)
	}
	return time.After(p.cfg.Worker.StopGrace + farewellTimeout)
}

// leave sends the rest of the logs, and then removes the worker from the cluster unless it will restart.
func (p *process) leave(ctx context.Context) {
	select {
	case <-p.client.done:
	default:
		p.cfg.Log.Warn("stopped without a response from the leader")
		return
	}
	sending, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	p.logs.wait(sending)
	if p.cfg.OnStop == tunnel.Keep && !p.client.currentIdentity().Spent {
		return
	}
	if _, err := tunnel.LeaveCall.OnLeader(ctx, p.client.peers, peer.None{}); err != nil {
		p.cfg.Log.Warn("cannot leave the cluster; the leader removes this worker later", "error", err)
	}
}

// watchedLeader is the runner's Leader. The runner does not stop if that fails, so failed receives the error.
type watchedLeader struct {
	*Client
	failed chan error
}

// Run implements runner.Leader.
func (l watchedLeader) Run(ctx context.Context, session link.Session) error {
	if err := l.Client.Run(ctx, session); err != nil {
		l.failed <- err
	}
	return nil
}
