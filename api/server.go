package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/access"
)

const (
	prefix        = "/api/v1"
	headerTimeout = 10 * time.Second
	idleTimeout   = 2 * time.Minute
	stopWithin    = 5 * time.Second
	maxHeader     = 64 << 10 // bytes
)

// Server is a node's API.
type Server struct {
	config  Config
	deps    Deps
	log     *slog.Logger
	mux     *routes        // what people and programs reach
	nodes   *http.ServeMux // what nodes reach beyond it
	openAPI *huma.OpenAPI
	pages   Pages

	rate     *access.Limiter // requests of a token, or an address without one
	tries    *access.Limiter // to sign in, that were wrong, by address
	doubts   *access.Limiter // tokens that were not good, by address
	asked    askedGrants
	kept     answers
	tails    tails
	books    books
	declared declared

	prober         *prober
	missedIndex    atomic.Uint64 // the leader's index when catchUp last timed out
	announcedIndex atomic.Uint64 // the last index that announce sent to the followers
}

// What an address may be wrong about in a minute, until it is told to wait.
const (
	triesAMinute  = 10
	doubtsAMinute = 600
)

// New makes the API of a node. It starts nothing.
func New(config Config, deps Deps, log *slog.Logger) (*Server, error) {
	if err := errors.Join(config.Validate(), deps.validate()); err != nil {
		return nil, err
	}
	useProblems()
	config = config.withDefaults()
	s := &Server{
		config: config, deps: deps, log: log, mux: newRoutes(), nodes: http.NewServeMux(), pages: noPages{},
		rate:   access.NewLimiter(config.RateLimit, time.Second, config.Now),
		tries:  access.NewLimiter(triesAMinute, time.Minute, config.Now),
		doubts: access.NewLimiter(doubtsAMinute, time.Minute, config.Now),
		books:  books{searches: make(chan struct{}, searchesAtATime)},
	}
	s.prober = &prober{cluster: deps.Cluster, state: deps.State, config: config, ask: s.askLeaderIndex}
	s.routes()
	return s, nil
}

// routes names every URL.
func (s *Server) routes() {
	config := huma.DefaultConfig("narwhal", s.config.Version)
	// The document is served by us, with the streams in it; huma's page about it
	// would load scripts from elsewhere.
	config.OpenAPIPath, config.DocsPath, config.SchemasPath = "", "", ""
	config.CreateHooks = nil
	config.Info.Description = "Every node answers. Writes at a node that does not lead are answered 307 to the leader's address, named in " + HeaderLeader + "."
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		"token": {Type: "http", Scheme: "bearer", Description: "An API token, nwa_…; each operation says in x-role what it has to be good for"},
	}
	config.Security = []map[string][]string{{"token": {}}}
	api := humago.New(s.mux, config)
	s.openAPI = api.OpenAPI()

	s.buildRoutes(api)
	s.jobRoutes(api)
	s.repoRoutes(api)
	s.scheduleRoutes(api)
	s.hookRoutes(api)
	s.secretRoutes(api)
	s.forgeRoutes(api)
	s.webhookRoutes(api)
	s.tokenRoutes(api)
	s.testRoutes(api)
	s.bookRoutes(api)
	s.inputRoutes(api)
	s.timelineRoutes(api)
	s.artifactRoutes(api)
	s.nodeRoutes(api)
	s.statusRoutes(api)
	s.streamRoutes()
	s.badgeRoutes()
	s.pushRoutes()
	s.snapshotRoutes()
	s.crashRoutes()
	s.shellRoutes()
	s.schemaRoute()
	s.sessionRoutes()
	s.internalRoutes()
	s.borrowedRoutes()
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.refuse(w, r, problem(http.StatusNotFound, CodeNotFound, "there is nothing at %s %s; the URLs are in %s/openapi.json", r.Method, r.URL.Path, prefix))
	})
	s.documentRoutes()
}

// borrowedRoutes are those that others answer.
func (s *Server) borrowedRoutes() {
	if s.deps.Hooks != nil {
		for path, summary := range map[string]string{
			"/hooks/github": "Take a webhook of GitHub's", "/hooks/gitlab": "Take a webhook of GitLab's", "/hooks/gitea": "Take a webhook of Gitea's or Forgejo's",
			"/commit": "Take a commit from a script, or a webhook of GitHub's",
		} {
			s.document(&huma.Operation{
				OperationID: strings.ReplaceAll(strings.TrimPrefix(path, "/"), "/", "-"), Method: http.MethodPost, Path: path, Tags: []string{"webhooks"},
				Summary: summary, Description: "Signed by X-Hub-Signature-256, or as the forge does, instead of a token. Any node takes it, keeps it, and hands its commit to the leader.",
				Security: noToken, Responses: map[string]*huma.Response{"202": {Description: "Accepted: it is built"}, "200": {Description: "There is nothing to build"}},
			}, here, s.deps.Hooks.ServeHTTP)
		}
	}
	if s.deps.Metrics != nil {
		s.document(&huma.Operation{
			OperationID: "metrics", Method: http.MethodGet, Path: "/metrics", Tags: []string{"cluster"}, Summary: "Prometheus metrics",
			Responses: map[string]*huma.Response{"200": {Description: "Prometheus' text format"}},
		}, here, s.deps.Metrics.ServeHTTP)
	}
	if s.deps.Debug != nil {
		s.document(&huma.Operation{
			OperationID: "show-loops", Method: http.MethodGet, Path: "/debug/status", Tags: []string{"cluster"}, Summary: "Say what each loop of this node does now",
			Responses: map[string]*huma.Response{"200": {Description: "The loops, by the stage that they are started with"}},
		}, here, s.deps.Debug.ServeHTTP)
		s.mux.HandleFunc("GET /debug/pprof/", s.raw(here, s.deps.Debug.ServeHTTP)) // for `go tool pprof`
	}
}

// noToken is how the document says that an operation needs none.
var noToken = []map[string][]string{{}}

// documentRoutes serves the OpenAPI document. It must be called after all other routes are added.
// Each format is rendered on its first request, because that costs more than the rest of New.
func (s *Server) documentRoutes() {
	tellPaths(s.openAPI)
	tellRoles(s.openAPI)
	serve := func(format string, render func() ([]byte, error)) {
		rendered := sync.OnceValues(render)
		s.mux.HandleFunc("GET "+prefix+"/openapi."+format, func(w http.ResponseWriter, r *http.Request) {
			body, err := rendered()
			if err != nil {
				s.refuse(w, r, s.asProblem(fmt.Errorf("render the OpenAPI document: %w", err)))
				return
			}
			w.Header().Set("Content-Type", "application/openapi+"+format)
			_, _ = w.Write(body) // an error means that the client has disconnected
		})
	}
	serve("json", func() ([]byte, error) { return json.MarshalIndent(s.openAPI, "", " ") })
	serve("yaml", s.openAPI.YAML)
}

// document adds a route that huma does not serve to the OpenAPI document.
func (s *Server) document(op *huma.Operation, where place, handle http.HandlerFunc) {
	s.openAPI.AddOperation(op)
	s.mux.HandleFunc(op.Method+" "+op.Path, s.raw(where, handle))
}

// Handler is for the public port.
func (s *Server) Handler() http.Handler {
	if s.deps.Measure != nil {
		return s.deps.Measure(s.guard(s.mux))
	}
	return s.guard(s.mux)
}

// NodeHandler is for the port that only nodes of the cluster reach, over mutual
// TLS: all of Handler, whose requests still need a token, and the bundles and
// logs that nodes hand each other.
func (s *Server) NodeHandler() http.Handler {
	public := s.Handler()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, pattern := s.nodes.Handler(r); pattern != "" {
			defer s.recoverPanic(w, r)
			s.nodes.ServeHTTP(w, r)
			return
		}
		r = r.WithContext(context.WithValue(r.Context(), fromNode, true))
		r.TLS = nil // it is the nodes': how the client came is in a header
		public.ServeHTTP(w, r)
	})
}

// Run serves the public port and the nodes' until ctx ends, and returns when all
// requests have: streams end at once, others have five seconds.
func (s *Server) Run(ctx context.Context, public, nodes net.Listener) error {
	defer s.prober.stop()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.serve(ctx, public, s.Handler()) })
	group.Go(func() error { return s.serve(ctx, nodes, s.NodeHandler()) })
	return group.Wait()
}

func (s *Server) serve(ctx context.Context, ln net.Listener, handler http.Handler) error {
	srv := &http.Server{
		Handler: handler, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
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
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopWithin)
		defer cancel()
		stop := time.AfterFunc(stopWithin/10, endStreams) // short requests are let finish first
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

// LoginURL makes a URL that signs a browser in: once, within ten minutes, at this
// node.
func (s *Server) LoginURL() string {
	return s.config.URL + "/login?code=" + s.deps.Auth.NewCode()
}
