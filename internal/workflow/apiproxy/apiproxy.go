// Package apiproxy receives the requests of a job's steps to the forge's API. It passes those about narwhal's runs to the
// node, and all others to the forge. It gives Gitea's issues, releases and changed files the form of GitHub's. gh reaches it
// through a socket, and other clients through GITHUB_API_URL.
//
// Invariant: the proxy adds no credential to a request, and sends none to the node. Its port needs a secret in the path,
// and only the job can use its socket.
//
// Start reading at Proxy.Env. Package actionsapi computes the responses.
package apiproxy

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/codepr/narwhal/internal/job/loopback"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/joblog/mask"
)

// Config describes the job that a proxy belongs to.
type Config struct {
	API        *url.URL // github.api_url
	Repository string   // github.repository
	RunID      uint64
	Temp       string // RUNNER_TEMP
	// AllSteps directs every step to the proxy, and not only those that appear to ask for runs.
	AllSteps bool
	HasToken bool // github.token is not empty
	// IsToken reports whether a value is github.token, now or before a renewal.
	IsToken func(string) bool
	Server  string // github.server_url
	// Merge is github.sha if the build is for a pull request that is not merged. Head is the last commit of that.
	Merge, Head string

	Call func(context.Context, channel.APIRequest) (channel.Response, error)
	// DownloadURL returns a URL on the job's loopback interface for the artifact of a response.
	DownloadURL func(ctx context.Context, a channel.Artifact, file string) (string, error)
	// FallbackRoots returns root certificates for an image that has none. JavaScript actions work there with those of node.
	FallbackRoots func(context.Context) []byte
	Mask          *mask.Set
	Printf        func(format string, args ...any)
}

// Proxy is the proxy of one job. It opens its port and its socket when a step needs them.
type Proxy struct {
	Config
	secret string

	mu        sync.Mutex
	port      *loopback.Server
	servers   []*loopback.Server // port, and those for gh
	network   *network           // of the latest step
	builds    map[uint64]uint64  // of the artifacts that the job has listed
	downloads string             // the host of the results of DownloadURL
	notice    string             // the last one in the log
}

// New returns a proxy. The caller must close it.
func New(cfg Config) *Proxy {
	return &Proxy{Config: cfg, secret: rand.Text(), builds: make(map[uint64]uint64)}
}

// Close stops the proxy. No step may start afterwards.
func (p *Proxy) Close() {
	for _, server := range p.servers {
		server.Close()
	}
}

// Step describes a process that is about to start.
type Step struct {
	Command string // a script, or the "uses" of an action
	Env     []string
	// OwnImage is true for a Docker action. Its variables lack the job's proxy and certificates.
	OwnImage bool
}

// Env returns the variables that direct a process to the proxy.
func (p *Proxy) Env(ctx context.Context, step Step) (extra []string, err error) {
	env := parseVariables(step.Env)

	p.mu.Lock()
	defer p.mu.Unlock()
	if !step.OwnImage || p.network == nil {
		p.network = &network{env: env}
	}
	if !step.OwnImage && env[ghConfigVariable] == "" {
		if extra, err = p.ghEnv(ctx, env); err != nil {
			return nil, fmt.Errorf("configure gh for the API of runs: %w", err)
		}
	}

	extra = append(extra, GHHostEnv(p.Server, step.Env, p.IsToken)...)
	if !p.needsPort(step.Command, env) {
		return extra, nil
	}

	if err := p.openPort(ctx); err != nil {
		return nil, fmt.Errorf("start the server for the API of runs: %w", err)
	}
	return append(extra, p.portEnv(step.Command, env)...), nil
}

type variables map[string]string

func parseVariables(entries []string) variables {
	v := make(variables, len(entries))
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		v[name] = value
	}
	return v
}

func (v variables) get(name string) string { return v[name] }

var (
	// actionForRuns matches the names of the actions that are likely to ask for runs.
	actionForRuns = lazyregexp.New(`(?i)^\S*(artifact|workflow|dispatch|set-shas|last-successful)\S*$`)
	// codeForRuns matches such a path or such a method of Octokit, in a script or an input.
	codeForRuns = lazyregexp.New(`/actions/(runs|jobs|artifacts|workflows)\b|\.actions\.\w*(Workflow|Artifact)`)
	// downloadAction ignores its input run-id unless it has a token.
	downloadAction = lazyregexp.New(`(?i)^\S*/download-artifact@`)
)

// needsPort reports whether a process gets the proxy as GITHUB_API_URL. Others keep the forge's URL: some programs
// identify the forge by it, and a container that inherits it could not reach the job's loopback interface.
func (p *Proxy) needsPort(command string, env variables) bool {
	if workflow.EngineCommand(command) != "" {
		return false
	}

	if p.mayListPullFiles(command, env) || p.mayListIssues(command, env) || p.mayUploadToRelease(command) || p.mayNameMerge(env) {
		return true
	}

	asksForRuns := func(code string) bool { // a link to a run's page is no request
		return codeForRuns.MatchString(code) && (strings.Contains(code, "/repos/") || strings.Contains(code, ".actions."))
	}
	for name, value := range env {
		if strings.HasPrefix(name, "INPUT_") && asksForRuns(value) {
			return true
		}
	}
	return p.AllSteps && env["DOCKER_HOST"] == "" || actionForRuns.MatchString(command) || asksForRuns(command)
}

// openPort starts the server for GITHUB_API_URL, once. The caller holds mu.
func (p *Proxy) openPort(ctx context.Context) (err error) {
	if p.port != nil {
		return nil
	}
	if p.port, err = loopback.Listen(); err != nil {
		return err
	}

	p.servers = append(p.servers, p.port)
	p.Mask.Add(p.secret)
	p.port.Serve(ctx, http.HandlerFunc(p.servePort), loopback.CloseAfterResponse)
	return nil
}

// portEnv replaces the API's URL in each variable, so also in an input whose default is github.api_url.
func (p *Proxy) portEnv(command string, env variables) (extra []string) {
	for name, value := range env {
		if value == p.API.String() {
			extra = append(extra, name+"="+p.portURL()+p.API.EscapedPath())
		}
	}

	namesOtherRun := env["INPUT_RUN-ID"] != "" && env["INPUT_RUN-ID"] != env["GITHUB_RUN_ID"]
	if namesOtherRun && !p.HasToken && env["INPUT_GITHUB-TOKEN"] == "" && downloadAction.MatchString(command) {
		extra = append(extra, "INPUT_GITHUB-TOKEN=narwhal-needs-no-token")
	}
	return append(extra, loopback.BypassProxy(env.get)...)
}

// portURL returns the URL that stands for the root of the API's host.
func (p *Proxy) portURL() string { return p.port.URL() + "/" + p.secret }

func (p *Proxy) servePort(w http.ResponseWriter, r *http.Request) {
	secret, _, _ := strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), "/"), "/")
	if !loopback.EqualSecrets(secret, p.secret) {
		writeResponse(w, channel.APIError(http.StatusUnauthorized, "the URL must start with all of GITHUB_API_URL"))
		return
	}

	http.StripPrefix("/"+secret, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.serveAPI(w, r, p.portURL())
	})).ServeHTTP(w, r)
}
