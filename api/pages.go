package api

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
)

// Pages renders HTML for browsers in the cases where other clients get JSON. Package web implements it. This file
// has the rest of the API that package web uses, apart from the response types.
type Pages interface {
	// SignIn renders the sign-in form.
	SignIn(w http.ResponseWriter, status int, form SignIn)
	Problem(w http.ResponseWriter, r *http.Request, p *Problem)
}

// SignIn is the data of the sign-in page.
type SignIn struct {
	Wrong string // why the last attempt failed; empty if there was none
	Back  string // local path to return to after signing in
	// Options lists the sign-in providers. It may be nil.
	Options *SignInOptions
}

// ReturnPath returns the path to which the client of r should return after signing in.
func ReturnPath(r *http.Request) string {
	if r.Method != http.MethodGet {
		return "/"
	}
	return safeReturnPath(r.URL.RequestURI())
}

// safeReturnPath validates a return path from a form or link. It returns "/" for anything but a local path, to
// prevent open redirects.
func safeReturnPath(path string) string {
	u, err := url.Parse(path)
	if err != nil || len(path) > maxReturnPath || u.Scheme != "" || u.Host != "" || !strings.HasPrefix(u.Path, "/") ||
		strings.HasPrefix(u.Path, "//") || strings.Contains(u.Path, `\`) {
		return "/"
	}
	return (&url.URL{Path: u.Path, RawPath: u.RawPath, RawQuery: u.RawQuery}).String()
}

const maxReturnPath = 2 << 10 // bytes

// noPages is the default Pages. It responds with JSON to browsers too.
type noPages struct{}

func (noPages) SignIn(w http.ResponseWriter, status int, _ SignIn) {
	problem(max(status, http.StatusUnauthorized), CodeUnauthorized, "this node has no web UI: use an API token").write(w)
}

func (noPages) Problem(w http.ResponseWriter, _ *http.Request, p *Problem) { p.write(w) }

// AssetPrefix is the path of the style sheet and scripts of the web UI. They need no authentication, because they
// are public source code and the sign-in page uses them.
const AssetPrefix = "/assets/"

// SetPages installs the web UI. It must be called before the server runs.
func (s *Server) SetPages(pages Pages, assets http.Handler) {
	s.responder.pages = pages
	s.reg.public.Handle("GET "+AssetPrefix, assets)
}

// HandlePage registers a page or form handler. Any node that has the Raft log serves it, from the state that StateOf
// returns.
func (s *Server) HandlePage(pattern string, handle http.HandlerFunc) {
	s.reg.public.HandleFunc(pattern, s.reg.routedFunc(onReplica, handle))
}

// StateOf returns the state from which a request must be served.
func StateOf(ctx context.Context) *fsm.State { return stateOf(ctx) }

// Allowed reports whether the caller may use a route, such as "POST /api/v1/nodes/{id}/drain".
func Allowed(ctx context.Context, route string) bool {
	need, ok := routeAccess[route]
	return ok && need.DenialReason(callerOf(ctx)) == ""
}

// ViewBuild returns the API representation of a build, without its jobs.
func ViewBuild(b *fsm.Build) Build { return ViewBuildIn(nil, b) }

// ViewBuildIn is like ViewBuild, but also names the failed job of a build that awaits approval in s.
func ViewBuildIn(s *fsm.State, b *fsm.Build) Build { return buildWithWarnings(s, b) }

// ViewJob returns the API representation of a job.
func ViewJob(s *fsm.State, j *fsm.Job) Job { return jobView(s, j) }

// maxFailoverNodes limits the number of nodes in a PageFailover.
const maxFailoverNodes = 4

// PageFailover lets a page keep updating from other nodes if the node that served it fails.
type PageFailover struct {
	Nodes  []string // base URLs
	Ticket string   // short-lived credential for those nodes
	Pass   string   // credential for renewing the ticket
}

// PageFailover returns the failover data for the page that r requests. It is empty without a session, because node
// addresses are not public. An HTTPS page lists only nodes that serve HTTPS, because it cannot call the others.
func (s *Server) PageFailover(r *http.Request) PageFailover {
	caller, origin := callerOf(r.Context()), Origin(r)
	secure := strings.HasPrefix(origin, "https:")
	if !caller.Session {
		return PageFailover{}
	}
	servedBy := s.deps.Cluster.Self()
	if from := r.Header.Get(headerForwardedBy); from != "" {
		servedBy = fsm.NodeID(from)
	}
	var nodes []string
	for _, m := range s.deps.Cluster.Members() {
		_, _, err := net.SplitHostPort(m.APIAddr)
		if err != nil || strings.ContainsAny(m.APIAddr, " ;,/'\"") || !m.Alive || m.ID == servedBy {
			continue
		}
		switch {
		case m.TLS:
			nodes = append(nodes, "https://"+m.APIAddr)
		case !secure:
			nodes = append(nodes, "http://"+m.APIAddr)
		}
	}
	if secure && len(nodes) == 0 {
		return PageFailover{}
	}
	nodes = nodes[:min(len(nodes), maxFailoverNodes)]
	return PageFailover{nodes, s.deps.Auth.NewTicket(caller, origin), s.deps.Auth.NewPass(caller, origin)}
}

// Call is an API request that a page makes on behalf of its user.
type Call struct {
	Method, Path string // Path includes the query
	Key          string // Idempotency-Key
	Body         any    // sent as JSON; nil means no body
}

// Do performs c, on the leader if necessary, and decodes the response into out unless out is nil. r is the request
// of the page; the call has the same caller and permissions. For a write, index is the state index that includes it.
// The error is a *Problem.
func (s *Server) Do(r *http.Request, c Call, out any) (index uint64, err error) {
	ctx := context.WithValue(r.Context(), fromPageKey, true)
	ctx = context.WithValue(ctx, http.ServerContextKey, nil) // a broken proxied response must not abort the page
	req, err := newPageRequest(ctx, r, c)
	if err != nil {
		return 0, err
	}
	rec := &responseRecorder{header: http.Header{}}
	s.authn.guard(s.reg.public).ServeHTTP(rec, req) // not measured separately from the page
	if rec.status >= http.StatusMultipleChoices {
		p := &Problem{}
		if json.Unmarshal(rec.body.Bytes(), p) != nil || p.Detail == "" {
			p = problem(rec.status, CodeInternal, "%s", http.StatusText(rec.status))
		}
		return 0, p
	}
	index, _ = strconv.ParseUint(rec.header.Get(HeaderIndex), 10, 64) // always present after a write
	if out == nil {
		return index, nil
	}
	if err := json.Unmarshal(rec.body.Bytes(), out); err != nil {
		return 0, problem(http.StatusInternalServerError, CodeInternal, "decode API response: %s", err)
	}
	return index, nil
}

// newPageRequest returns the request for c, with the credentials of the page request r.
func newPageRequest(ctx context.Context, r *http.Request, c Call) (*http.Request, error) {
	var body bytes.Buffer
	if c.Body != nil {
		if err := json.NewEncoder(&body).Encode(c.Body); err != nil {
			return nil, problem(http.StatusInternalServerError, CodeInternal, "%s", err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, c.Method, c.Path, &body)
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	if q := req.URL.Query(); callerOf(ctx).Origin != "" { // another node may serve the call and check the ticket again
		q.Set(access.TicketParam, r.URL.Query().Get(access.TicketParam))
		req.URL.RawQuery = q.Encode()
	}
	req.Header, req.Host, req.TLS, req.RemoteAddr = r.Header.Clone(), r.Host, r.TLS, r.RemoteAddr
	for _, name := range []string{"Accept", "Accept-Encoding", "Content-Length", "Content-Type", "If-None-Match"} {
		req.Header.Del(name)
	}
	if c.Body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.Key != "" {
		req.Header.Set("Idempotency-Key", c.Key)
	}
	return req, nil
}

// responseRecorder records the response to an in-process request.
type responseRecorder struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (rec *responseRecorder) Header() http.Header { return rec.header }

func (rec *responseRecorder) WriteHeader(status int) {
	if rec.status == 0 && status >= http.StatusOK {
		rec.status = status
	}
}

func (rec *responseRecorder) Write(data []byte) (int, error) {
	rec.WriteHeader(http.StatusOK)
	return rec.body.Write(data)
}
