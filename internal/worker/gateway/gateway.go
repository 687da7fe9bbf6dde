// Package gateway connects workers to the cluster. Every node runs one.
//
//	worker ══ tunnel ══▶ any node ── cluster port ──▶ the leader, or the node that the request names
//
// The node at which a tunnel ends verifies the worker's certificate and forwards its requests. The node that serves a
// request asks package permit, on the leader if it needs the current state.
//
// Invariant: a worker reaches only the routes in this package. It never gets a key of the cluster, or a value that is
// encrypted with one.
//
// Start reading at [Gateway.ServeHTTP], where a tunnel enters. stream.go has the leader's end of a worker's stream.
package gateway

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/internal/workflow/actionsapi"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/secret"
)

// Deps connects a gateway to the rest of its node.
type Deps struct {
	Cluster *cluster.Cluster
	Peers   *peer.Client
	Storage *storage.Storage
	Secrets *secret.Box
	State   func() *fsm.State
	Propose func(context.Context, fsm.Command) (fsm.Result, error)

	// Leading reports whether this node is the leader, and has applied the entries of earlier leaders.
	Leading    func() bool
	Dispatcher link.Handler
	// Credential issues a short-lived credential for a current attempt of a worker.
	Credential func(context.Context, fsm.NodeID, worker.CredentialRequest) (credential.Response, error)
	// ActionsAPI serves such an attempt's request for runs.
	ActionsAPI func(context.Context, fsm.NodeID, worker.ActionsRequest) (actionsapi.Response, error)
	Git        Git

	URL string // of the web UI
	Log *slog.Logger
}

// Gateway serves the workers of a cluster.
type Gateway struct {
	Deps
	tunnels *tunnel.Listener
	tls     *tls.Config
	routes  *http.ServeMux // the requests of workers, on the node that serves them

	handshakes, openings slots        // see admission.go
	workers              atomic.Int64 // on the leader, their approximate number

	mu        sync.Mutex
	keys      map[string]tunnel.Key    // by seed
	leader    fsm.NodeID               // empty until one is known
	term      context.Context          // canceled when another node becomes the leader
	streams   map[fsm.NodeID]*stream   // on the leader, the newest of each worker
	restarts  map[fsm.NodeID]bool      // on the leader, the workers that have announced a restart
	callbacks map[string]chan net.Conn // by callbackKey

	urls        []string      // see NodeURLs
	urlsChanged chan struct{} // closed and replaced when urls changes
}

// New returns a gateway. It starts no goroutines.
func New(deps Deps) *Gateway {
	g := &Gateway{
		Deps: deps, tunnels: tunnel.NewListener(), routes: http.NewServeMux(), keys: make(map[string]tunnel.Key),
		streams: make(map[fsm.NodeID]*stream), restarts: make(map[fsm.NodeID]bool), callbacks: make(map[string]chan net.Conn),
		handshakes: newHandshakeSlots(), openings: make(slots, maxOpenings), urlsChanged: make(chan struct{}),
	}
	g.tls = tunnel.ServerTLS(g.allKeys)
	g.addRoutes()
	return g
}

// ServeHTTP opens a tunnel. It is the handler of tunnel.ConnectPath on the API port.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	raw, err := tunnel.Accept(w, r)
	if err != nil {
		return
	}
	conn, err := handshake(r.Context(), raw, g.tls, g.handshakes)
	if err != nil {
		g.Log.Debug("worker's TLS handshake failed", "from", r.RemoteAddr, "error", err)
		return
	}
	g.tunnels.Add(r.Context(), conn)
}

const (
	handshakeTimeout = 15 * time.Second
	idleTimeout      = 2 * time.Minute
	// leaderWait is how long a request waits for an election.
	leaderWait = 3 * time.Second
)

// Run serves the tunnels until ctx is done.
func (g *Gateway) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { g.followLeader(ctx) })
	g.tunnels.Serve(ctx, &http.Server{
		Handler: http.HandlerFunc(g.serveTunnel), ReadHeaderTimeout: handshakeTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: 16 << 10, ErrorLog: slog.NewLogLogger(g.Log.Handler(), slog.LevelDebug),
	})
	return nil
}

// followLeader keeps g.leader and g.term up to date. A frozen leader closes no connection, so its streams must be ended here.
func (g *Gateway) followLeader(ctx context.Context) {
	for ctx.Err() == nil {
		g.followTerm(ctx)
	}
}

// followTerm returns when another node replaces the leader that it has found, or when ctx is done.
func (g *Gateway) followTerm(ctx context.Context) {
	term, endTerm := context.WithCancel(ctx)
	defer endTerm()
	var leader fsm.NodeID
	for ctx.Err() == nil {
		snap, changed := g.Cluster.Watch()
		g.setURLs(NodeURLs(snap.Members))

		if id := fsm.NodeID(snap.Leader.ID); snap.HasLeader && id != leader {
			if leader != "" {
				return
			}
			leader = id
			g.mu.Lock()
			g.leader, g.term = leader, term
			g.mu.Unlock()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// awaitLeader returns the leader, and a context that ends when another node replaces it.
func (g *Gateway) awaitLeader(ctx context.Context) (fsm.NodeID, context.Context, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for {
		current, _, known := g.Cluster.Leader()
		g.mu.Lock()
		leader, term := g.leader, g.term
		g.mu.Unlock()
		if known && leader == fsm.NodeID(current.ID) {
			return leader, term, nil
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return "", nil, fmt.Errorf("%w: the cluster has no leader", peer.ErrUnavailable)
		}
	}
}

type callerKey struct{}

func callerOf(ctx context.Context) tunnel.Caller {
	caller, _ := ctx.Value(callerKey{}).(tunnel.Caller)
	return caller
}

// serveTunnel passes a worker's request to the node that its host names.
func (g *Gateway) serveTunnel(w http.ResponseWriter, r *http.Request) {
	caller, ok := g.authenticate(r)
	if caller.Expired(time.Now()) { // also if it has none
		w.Header().Set("Connection", "close") // the next connection may have a new certificate
	}
	if !ok {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(handshakeTimeout))
	}
	switch _, pattern := g.routes.Handler(r); {
	case pattern == "" || path.Clean(r.URL.Path) != r.URL.Path:
		peer.WriteError(w, peer.Errorf(http.StatusNotFound, "no route for workers: %s %.100q", r.Method, r.URL.Path))
		return
	case !ok && pattern != tunnel.JoinCall.Pattern():
		peer.WriteError(w, errCertificate)
		return
	}
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), callerKey{}, caller))
	defer cancel()
	target := fsm.NodeID(r.Host)
	if target == tunnel.Leader {
		leader, term, err := g.awaitLeader(ctx)
		if err != nil {
			peer.WriteError(w, err)
			return
		}
		defer context.AfterFunc(term, cancel)()
		target = leader
	}
	if target == tunnel.AnyNode || target == g.Peers.Self() {
		g.routes.ServeHTTP(w, r.WithContext(ctx))
		return
	}
	g.forward(w, r.WithContext(ctx), target)
}

// A node forwards a worker's request under forwardPrefix, with the tunnel.Caller as JSON in callerHeader.
const (
	forwardPrefix = "/node/v1/workers/forward"
	callerHeader  = "X-Narwhal-Worker"
)

func (g *Gateway) forward(w http.ResponseWriter, r *http.Request, to fsm.NodeID) {
	caller, err := json.Marshal(callerOf(r.Context()))
	if err != nil || to.IsWorker() {
		peer.WriteError(w, peer.Errorf(http.StatusBadRequest, "cannot forward the request to %.80q", to))
		return
	}
	release, err := awaitForwarding(w, r, g.openings)
	if err != nil {
		peer.WriteError(w, fmt.Errorf("%w: forward to node %s: %s", peer.ErrUnavailable, to, err.Error()))
		return
	}
	defer release()
	proxy := httputil.ReverseProxy{
		Transport: g.Peers.WithoutHeaderTimeout().Node(to), ErrorLog: slog.NewLogLogger(g.Log.Handler(), slog.LevelDebug),
		Rewrite: func(pr *httputil.ProxyRequest) {
			u := pr.Out.URL
			u.Scheme, u.Host, u.Path, u.RawPath = "http", string(to), forwardPrefix+u.Path, ""
			pr.Out.Header.Set(callerHeader, string(caller))
		},
		ModifyResponse: func(*http.Response) error {
			release()
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			release()
			peer.WriteError(w, fmt.Errorf("%w: node %s: %s", peer.ErrUnavailable, to, err.Error()))
		},
	}
	proxy.ServeHTTP(w, r)
}

// serveForwarded serves a request that another node has authenticated.
func (g *Gateway) serveForwarded(w http.ResponseWriter, r *http.Request) {
	var caller tunnel.Caller
	if err := json.Unmarshal([]byte(r.Header.Get(callerHeader)), &caller); err != nil {
		peer.WriteError(w, peer.Errorf(http.StatusBadRequest, "%s: %s", callerHeader, err))
		return
	}
	r = r.WithContext(context.WithValue(r.Context(), callerKey{}, caller))
	http.StripPrefix(forwardPrefix, g.routes).ServeHTTP(w, r)
}
