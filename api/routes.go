package api

import (
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/access"
)

// addRoutes creates the handlers and registers every route. access.go lists the public routes with
// the role that each requires.
func (s *Server) addRoutes() {
	s.addBuildRoutes()
	s.addOutputRoutes()
	s.addSettingsRoutes()
	s.addClusterRoutes()
	s.addDelegatedRoutes()
	s.addWorkerGateway()
	s.addLookupRoutes()
	s.addDeprecatedPeerRoutes()
	s.reg.servePipelineSchema()
	s.reg.public.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.responder.reject(w, r,
			problem(http.StatusNotFound, CodeNotFound,
				"no route for %s %s: see %s/openapi.json", r.Method, r.URL.Path, prefix))
	})
	s.reg.serveOpenAPI()
}

// addBuildRoutes registers the routes for builds, jobs, and the events that start builds.
func (s *Server) addBuildRoutes() {
	config, deps := s.config, s.deps
	builds := &buildHandler{
		responder: s.responder, state: deps.State, proposer: s.proposals, checkCommit: config.Check,
		resolver: s.resolver,
	}
	builds.register(s.reg)
	builds.resolver.register(s.reg)
	builds.resolver.commits.register(s.reg)
	(&checklistHandler{resolver: s.resolver, compute: deps.Checklist}).register(s.reg)
	builds.registerSingleJob(s.reg)
	builds.registerRunSchedule(s.reg)
	reruns := &appWebhookHandler{builds: builds, opener: deps.Opener}
	reruns.register(s.reg)
	pushes := &pushHandler{
		responder: s.responder, cluster: deps.Cluster, state: deps.State, builds: builds, bundles: deps.Bundles,
		peers: s.peers, checkCommit: config.Check, bundleLimit: config.BundleLimit, replicate: deps.ReplicateBundle,
		remoteBase: deps.RemoteBase,
	}
	if pushes.replicate == nil {
		pushes.replicate = embeddedPeers{s}.replicateBundle
	}
	pushes.register(s.reg)
	jobs := &jobHandler{
		responder: s.responder, explainer: deps.Explainer, proposer: s.proposals, state: deps.State,
		now: config.Now,
	}
	jobs.register(s.reg)
	s.addRepoRoutes()
	badges := &badgeHandler{responder: s.responder, url: config.URL}
	badges.register(s.reg)
	schedules := &scheduleHandler{proposer: s.proposals}
	schedules.register(s.reg)
	deliveries := &deliveryHandler{
		responder: s.responder, deliveries: deps.Deliveries, peers: s.peers, cluster: deps.Cluster,
		state: deps.State,
	}
	deliveries.register(s.reg)
	s.inputs.register(s.reg)
	files := &pipelineFileHandler{cluster: deps.Cluster, peers: s.peers, readFile: deps.PipelineFile}
	files.register(s.reg)
	registerRefs(s.reg)
	registerTests(s.reg)
	registerCoverage(s.reg)
	registerTimeline(s.reg)
	registerInsights(s.reg)
	registerApprovals(s.reg)
}

// addRepoRoutes registers the routes that show and manage repositories.
func (s *Server) addRepoRoutes() {
	views := &repoHandler{address: s.address, opener: s.deps.Opener}
	views.register(s.reg)
	changes := &repoChangeHandler{
		responder: s.responder, views: views, state: s.deps.State, proposer: s.proposals, sealer: s.deps.Sealer,
		listRefs: s.deps.Refs, checkCommit: s.config.Check, forges: s.deps.Forges, startMirror: s.deps.StartMirror,
	}
	changes.register(s.reg)
}

// addOutputRoutes registers the routes for logs, streams, artifacts and shells.
func (s *Server) addOutputRoutes() {
	config, deps := s.config, s.deps
	logs := &logHandler{
		responder: s.responder, indexes: s.indexes, reader: s.reader,
		pingInterval: config.StreamPing, searches: make(chan struct{}, maxSearches),
	}
	logs.register(s.reg)
	streams := &streamHandler{
		state: deps.State, cluster: deps.Cluster, authn: s.authn, reader: s.reader, tails: &tailSet{reader: s.reader},
		pingInterval: config.StreamPing, logTimeout: config.HoldForLog,
	}
	streams.register(s.reg)
	artifacts := &artifactHandler{responder: s.responder, blobs: deps.Blobs, now: s.config.Now}
	artifacts.register(s.reg)
	shells := &shellHandler{
		responder: s.responder, state: deps.State, cluster: deps.Cluster, peers: s.peers, shells: deps.Rooms,
		authn: s.authn, router: s.router, proposer: s.proposals, indexTimeout: config.HoldForIndex,
		idleTimeout: config.ShellIdle,
	}
	shells.register(s.reg)
}

// addSettingsRoutes registers the routes for secrets, notifications, tokens and sessions.
func (s *Server) addSettingsRoutes() {
	config, deps := s.config, s.deps
	secrets := &secretHandler{responder: s.responder, sealer: deps.Sealer, proposer: s.proposals}
	secrets.register(s.reg)
	secrets.registerRestrictions(s.reg)
	environments := &environmentHandler{state: deps.State, proposer: s.proposals}
	environments.register(s.reg)
	settings := &settingHandler{sealer: deps.Sealer, proposer: s.proposals, flags: config.settingFlags()}
	settings.register(s.reg)
	notifications := &notificationHandler{
		sealer: deps.Sealer, proposer: s.proposals, sendTest: deps.TestWebhook, now: config.Now,
	}
	notifications.registerForges(s.reg)
	notifications.registerWebhooks(s.reg)
	connections := &connectionHandler{
		targets: notifications, forges: deps.Forges, address: s.address, flags: config.settingFlags(),
	}
	connections.register(s.reg)
	tokens := &tokenHandler{
		responder: s.responder, auth: deps.Auth, proposer: s.proposals, state: deps.State, now: config.Now,
	}
	tokens.register(s.reg)
	registerWhoami(s.reg)
	sessions := &sessionHandler{
		responder: s.responder, auth: deps.Auth, tokens: s.tokens, proxies: config.TrustedProxies,
		signInLimiter: access.NewLimiter(signInFailuresPerMinute, time.Minute, config.Now), call: s.Do,
	}
	sessions.register(s.reg)
	s.addSignInRoutes()
}

// addClusterRoutes registers the routes that manage nodes and the cluster.
func (s *Server) addClusterRoutes() {
	config, deps := s.config, s.deps
	nodes := &nodeHandler{
		responder: s.responder, cluster: deps.Cluster, proposer: s.proposals, state: deps.State, now: config.Now,
		remover: deps.Remover, leaver: deps.Leaver, usage: deps.Usage,
	}
	nodes.register(s.reg)
	nodes.registerRemoval(s.reg)
	workerTokens := &workerTokenHandler{
		responder: s.responder, auth: deps.Auth, proposer: s.proposals, state: deps.State, now: config.Now,
		address: s.address, pin: deps.GatewayPin,
	}
	workerTokens.register(s.reg)
	registerPools(s.reg, config.Now)
	keys := &keyHandler{responder: s.responder, cluster: deps.Cluster, proposer: s.proposals, state: deps.State}
	keys.register(s.reg)
	issuer := &issuerHandler{sealer: deps.Sealer, proposer: s.proposals, state: deps.State, now: config.Now}
	issuer.register(s.reg)
	registerCA(s.reg, deps.CA)
	crashes := &crashHandler{
		responder: s.responder, cluster: deps.Cluster, router: s.router, crash: deps.Crash, peers: s.peers,
	}
	crashes.register(s.reg)
	cluster := &clusterHandler{
		backupFiles: deps.BackupFiles, audit: deps.Audit, state: deps.State,
		responder: s.responder, cluster: deps.Cluster, allowDrill: deps.Crash != nil, version: config.Version,
		now: config.Now, flags: config.settingFlags(), doctor: deps.Doctor, usage: deps.Usage,
	}
	cluster.register(s.reg)
	cluster.registerSnapshot(s.reg)
	registerConfirmRestore(s.reg, s.proposals)
	s.registerForgetLost()
	cluster.registerDoctor(s.reg)
}

// addLookupRoutes registers the peer routes that let a node with an outdated state, or none, accept a request.
func (s *Server) addLookupRoutes() {
	handlePeer(s.reg, indexCall, s.barrier.serveIndex)
	handlePeer(s.reg, tokenCall, s.tokens.serveLookup)
	handlePeer(s.reg, policyCall, s.policies.serve)
	handlePeer(s.reg, webhookTargetCall, s.policies.serveWebhookTarget)
}

// addDelegatedRoutes registers the routes whose handlers come from Deps. Incoming webhooks enter here.
func (s *Server) addDelegatedRoutes() {
	if s.deps.Hooks != nil {
		for path, summary := range map[string]string{
			"/hooks/github": "Receive a GitHub webhook", "/hooks/gitlab": "Receive a GitLab webhook",
			"/hooks/gitea": "Receive a Gitea or Forgejo webhook",
			"/commit":      "Receive a commit from a script, or a GitHub webhook",
		} {
			s.reg.handle(&huma.Operation{
				OperationID: strings.ReplaceAll(strings.TrimPrefix(path, "/"), "/", "-"), Method: http.MethodPost,
				Path: path, Tags: []string{"webhooks"},
				Summary: summary,
				Description: "Authenticated by X-Hub-Signature-256 or the forge's own scheme instead of a token. " +
					"Any node accepts the webhook, stores it and submits its commit to the leader.",
				Security: noToken,
				Responses: map[string]*huma.Response{
					"202": {Description: "Accepted for building"}, "200": {Description: "Nothing to build"},
					"429": {Description: "The repository has reached its limit of unfinished builds"},
				},
			}, onThisNode, s.deps.Hooks.ServeHTTP)
		}
	}
	if s.deps.Metrics != nil {
		s.reg.handle(&huma.Operation{
			OperationID: "metrics", Method: http.MethodGet, Path: "/metrics", Tags: []string{"cluster"},
			Summary:   "Get Prometheus metrics",
			Responses: map[string]*huma.Response{"200": {Description: "Prometheus text format"}},
		}, onThisNode, s.deps.Metrics.ServeHTTP)
	}
	if s.deps.Debug != nil {
		s.reg.handle(&huma.Operation{
			OperationID: "show-loops", Method: http.MethodGet, Path: "/debug/status", Tags: []string{"cluster"},
			Summary:   "Get the status of each background loop on this node",
			Responses: map[string]*huma.Response{"200": {Description: "Loops, grouped by startup stage"}},
		}, onThisNode, s.deps.Debug.ServeHTTP)
		s.reg.public.HandleFunc("GET /debug/pprof/", s.reg.routedFunc(onThisNode, s.deps.Debug.ServeHTTP)) // for `go tool pprof`
	}
}
