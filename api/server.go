package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/access"
)

const (
	prefix          = "/api/v1"
	headerTimeout   = 10 * time.Second
	idleTimeout     = 2 * time.Minute
	shutdownTimeout = 5 * time.Second
	maxHeader       = 64 << 10 // bytes
)

// Server is the HTTP API of a node. It holds the components that handlers share; the handlers
// themselves are created in routes.go.
type Server struct {
	config Config
	deps   Deps

	address   publicAddress
	responder *responder
	proposals *proposer
	peers     *peerClient
	barrier   *readBarrier
	router    *router
	reg       *registrar
	tokens    *tokenFinder
	policies  *policyFinder
	authn     *authenticator
	reader    *logReader

	backupRunning atomic.Bool
	indexes       *logIndexCache
	inputs        *inputHandler
	resolver      *refResolver
}

// Authentication failures allowed per client address before it is rate limited.
const (
	signInFailuresPerMinute = 10
	badTokensPerMinute      = 600
)

// New creates the API of a node. It starts no goroutines.
func New(config Config, deps Deps, log *slog.Logger) (*Server, error) {
	if err := errors.Join(config.Validate(), deps.validate()); err != nil {
		return nil, err
	}
	useProblems()
	config = config.withDefaults()
	s := &Server{config: config, deps: deps, address: publicAddress{url: config.URL, detected: config.Found}}
	s.responder = &responder{log: log, pages: noPages{}}
	s.proposals = &proposer{Proposer: deps.Proposer, responder: s.responder}
	s.peers = &peerClient{cluster: deps.Cluster, transport: deps.Transport, timeout: config.AskWithin}
	s.barrier = newReadBarrier(config, deps)
	s.router = &router{
		responder: s.responder, cluster: deps.Cluster, barrier: s.barrier, state: deps.State, history: deps.History,
		transport: deps.Transport, peers: s.peers, forward: config.Forward, indexTimeout: config.HoldForIndex,
		leaderTimeout: config.HoldWithoutLeader, proxies: config.TrustedProxies,
	}
	s.reg = newRegistrar(s.responder, s.router, config.Version)
	s.tokens = &tokenFinder{
		state: deps.State, cluster: deps.Cluster, barrier: s.barrier, peers: s.peers, now: config.Now,
		peerTimeout: config.AskWithin, proxies: config.TrustedProxies,
		badTokenLimiter: access.NewLimiter(badTokensPerMinute, time.Minute, config.Now),
	}
	s.reg.publicRead = config.PublicRead
	s.policies = &policyFinder{
		state: deps.State, cluster: deps.Cluster, barrier: s.barrier, peers: s.peers,
		startIndex: deps.State.State().Index(),
	}
	s.authn = &authenticator{
		responder: s.responder, mux: s.reg.public, barrier: s.barrier, auth: deps.Auth, tokens: s.tokens,
		policies: s.policies, publicRead: config.PublicRead, proxies: config.TrustedProxies,
		rateLimiter: access.NewLimiter(config.RateLimit, time.Second, config.Now),
	}
	s.reader = &logReader{
		responder: s.responder, state: deps.State, cluster: deps.Cluster, sealed: deps.Sealed, logs: deps.Logs,
		peers: s.peers, retention: config.LogsKept, logsOfEpoch: deps.LogsOfEpoch,
	}
	s.indexes = &logIndexCache{reader: s.reader, retention: config.LogsKept}
	s.inputs = &inputHandler{
		state: deps.State, cluster: deps.Cluster, peers: s.peers, readFile: deps.Inputs, now: config.Now,
	}
	s.resolver = &refResolver{refs: deps.Refs, commits: &commitReader{local: deps.ReadCommit, peers: s.peers}}
	s.addRoutes()
	return s, nil
}

// Handler returns the handler for the public port.
func (s *Server) Handler() http.Handler {
	if s.deps.Measure != nil {
		return s.deps.Measure(s.authn.guard(s.reg.public))
	}
	return s.authn.guard(s.reg.public)
}

// NodeHandler returns the handler for the cluster port, which only nodes can reach, over mutual TLS. It serves the
// peer routes and all routes of Handler; the latter still require a token.
func (s *Server) NodeHandler() http.Handler {
	public := s.Handler()
	peerRoutes := []*http.ServeMux{cmp.Or(s.deps.PeerRoutes, http.NewServeMux()), s.reg.peer}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, mux := range peerRoutes {
			if _, pattern := mux.Handler(r); pattern != "" {
				defer s.responder.recoverPanic(w, r)
				mux.ServeHTTP(w, r)
				return
			}
		}
		r = r.WithContext(context.WithValue(r.Context(), fromNodeKey, true))
		r.TLS = nil // this TLS is between nodes; the client's scheme is in X-Forwarded-Proto
		public.ServeHTTP(w, r)
	})
}

// Run serves the public port and the cluster port until ctx is done, and returns after all requests have ended. On
// shutdown, request contexts are canceled after half a second, which ends streams, and connections are closed after
// five seconds.
func (s *Server) Run(ctx context.Context, public, nodes net.Listener) error {
	defer s.barrier.prober.stop()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.serve(ctx, public, s.Handler()) })
	group.Go(func() error { return s.serve(ctx, nodes, s.NodeHandler()) })
	return group.Wait()
}

func (s *Server) serve(ctx context.Context, ln net.Listener, handler http.Handler) error {
	srv := &http.Server{
		Handler: handler, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(s.responder.log.Handler(), slog.LevelDebug), ConnContext: withPeerID,
	}
	streams, endStreams := context.WithCancel(context.WithoutCancel(ctx))
	defer endStreams()
	srv.BaseContext = func(net.Listener) context.Context { return streams }
	var stopping errgroup.Group
	served := make(chan struct{})
	stopping.Go(func() error {
		select {
		case <-ctx.Done():
		case <-served:
			return nil
		}
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
		defer cancel()
		stop := time.AfterFunc(shutdownTimeout/10, endStreams) // let short requests finish first
		defer stop.Stop()
		if err := srv.Shutdown(grace); err != nil {
			return srv.Close()
		}
		return nil
	})
	err := srv.Serve(ln)
	close(served)
	if stopped := stopping.Wait(); errors.Is(err, http.ErrServerClosed) {
		err = stopped
	}
	if err != nil {
		return fmt.Errorf("serve API on %s: %w", ln.Addr(), err)
	}
	return nil
}

// LoginURL returns a URL that signs a browser in. It works once, within ten minutes, and only on this node.
func (s *Server) LoginURL() string {
	return s.config.URL + "/login?code=" + s.deps.Auth.NewCode()
}
