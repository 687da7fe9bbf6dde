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

// Pages are what people are shown where programs get JSON. Package web has them; what
// it needs of the API is in this file, beside the types that JSON shows.
type Pages interface {
	// SignIn asks for the API token.
	SignIn(w http.ResponseWriter, status int, ask SignIn)
	Problem(w http.ResponseWriter, r *http.Request, p *Problem)
}

// SignIn is what the page to sign in has.
type SignIn struct {
	Wrong string // why what was given is not taken; empty where nothing was
	Back  string // the page that comes after it: a path of narwhal's
}

// ReturnPath is the path of the page that a request asks for, to come back to after signing in.
func ReturnPath(r *http.Request) string {
	if r.Method != http.MethodGet {
		return "/"
	}
	return safeReturnPath(r.URL.RequestURI())
}

// safeReturnPath is a path that a form or a link has brought. What leads elsewhere is the first
// page: a link to sign in is not to take anybody to another site.
func safeReturnPath(path string) string {
	u, err := url.Parse(path)
	if err != nil || len(path) > maxReturnPath || u.Scheme != "" || u.Host != "" || !strings.HasPrefix(u.Path, "/") || strings.HasPrefix(u.Path, "//") || strings.Contains(u.Path, `\`) {
		return "/"
	}
	return (&url.URL{Path: u.Path, RawPath: u.RawPath, RawQuery: u.RawQuery}).String()
}

const maxReturnPath = 2 << 10 // bytes

// noPages answers people as it does programs.
type noPages struct{}

func (noPages) SignIn(w http.ResponseWriter, status int, _ SignIn) {
	problem(max(status, http.StatusUnauthorized), CodeUnauthorized, "this node has no pages: use the API token").write(w)
}

func (noPages) Problem(w http.ResponseWriter, _ *http.Request, p *Problem) { p.write(w) }

// AssetPrefix is where the pages' style sheet and scripts lie. They say nothing that
// is not in the source, and the page to sign in needs them: nobody has to be signed in.
const AssetPrefix = "/assets/"

// SetPages has people be shown pages. It is called before the server runs.
func (s *Server) SetPages(pages Pages, assets http.Handler) {
	s.responder.pages = pages
	s.reg.public.Handle("GET "+AssetPrefix, assets)
}

// HandlePage adds a page or a form of one. Any node that follows the log answers it, from the
// state that StateOf gives.
func (s *Server) HandlePage(pattern string, handle http.HandlerFunc) {
	s.reg.public.HandleFunc(pattern, s.reg.routedFunc(onReplica, handle))
}

// StateOf is the state that a request is to be answered from.
func StateOf(ctx context.Context) *fsm.State { return stateOf(ctx) }

// Allowed reports whether the sender of a request may ask for what a route does, such as
// "POST /api/v1/nodes/{id}/drain".
func Allowed(ctx context.Context, route string) bool {
	need, ok := routeAccess[route]
	return ok && need.Refuses(callerOf(ctx)) == ""
}

// ViewBuild is a build as the API shows it in a list.
func ViewBuild(b *fsm.Build) Build { return buildWithWarnings(b) }

// ViewJob is a job as the API shows it.
func ViewJob(s *fsm.State, j *fsm.Job) Job { return jobView(s, j) }

// maxFailoverNodes is how many other nodes a page knows.
const maxFailoverNodes = 4

// PageFailover is where a page reads on when the node that served it is away.
type PageFailover struct {
	Nodes  []string // URLs
	Ticket string   // opens them, for a while
	Pass   string   // gets new tickets
}

// PageFailover is for who has signed in: addresses of nodes are not open to others. A page that came over TLS gets none: it could not reach
// nodes that have none.
func (s *Server) PageFailover(r *http.Request) PageFailover {
	caller, origin := callerOf(r.Context()), Origin(r)
	if !caller.Session || !strings.HasPrefix(origin, "http:") {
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
		if nodes = append(nodes, "http://"+m.APIAddr); len(nodes) == maxFailoverNodes {
			break
		}
	}
	return PageFailover{nodes, s.deps.Auth.NewTicket(caller, origin), s.deps.Auth.NewPass(caller, origin)}
}

// Call is a request that a page makes to the API in the name of who looks at it.
type Call struct {
	Method, Path string // with its query
	Key          string // Idempotency-Key
	Body         any    // as JSON; nil sends none
}

// Do carries a call out, at the leader where it has to be, and reads the answer into
// out. r is the page's own request: what its sender may not do is refused here too. The
// index is that of the state which the call has made; the error is a *Problem.
func (s *Server) Do(r *http.Request, c Call, out any) (index uint64, err error) {
	ctx := context.WithValue(r.Context(), fromPageKey, true)
	ctx = context.WithValue(ctx, http.ServerContextKey, nil) // a broken answer is an error, and not the page's end
	var body bytes.Buffer
	if c.Body != nil {
		if err := json.NewEncoder(&body).Encode(c.Body); err != nil {
			return 0, problem(http.StatusInternalServerError, CodeInternal, "%s", err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, c.Method, c.Path, &body)
	if err != nil {
		return 0, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	if q := req.URL.Query(); callerOf(ctx).Origin != "" { // the leader may be another node, and looks for itself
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
	rec := &responseRecorder{header: http.Header{}}
	s.authn.guard(s.reg.public).ServeHTTP(rec, req) // it is a part of the page's request, which is measured
	if rec.status >= http.StatusMultipleChoices {
		p := &Problem{}
		if json.Unmarshal(rec.body.Bytes(), p) != nil || p.Detail == "" {
			p = problem(rec.status, CodeInternal, "%s", http.StatusText(rec.status))
		}
		return 0, p
	}
	index, _ = strconv.ParseUint(rec.header.Get(HeaderIndex), 10, 64) // it is there where the call has changed something
	if err := json.Unmarshal(rec.body.Bytes(), out); err != nil {
		return 0, problem(http.StatusInternalServerError, CodeInternal, "read what the API answers: %s", err)
	}
	return index, nil
}

// responseRecorder is an answer that does not leave the process.
type responseRecorder struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (a *responseRecorder) Header() http.Header { return a.header }

func (a *responseRecorder) WriteHeader(status int) {
	if a.status == 0 && status >= http.StatusOK {
		a.status = status
	}
}

func (a *responseRecorder) Write(data []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	return a.body.Write(data)
}
