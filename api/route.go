package api

import (
	"context"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/codepr/narwhal/fsm"
)

// Headers of our own.
const (
	HeaderIndex  = "X-Narwhal-Index"  // of the state that was answered from, or that the write made
	HeaderLeader = "X-Narwhal-Leader" // host:port of the leader's API, with a 307
	headerPassed = "X-Narwhal-Passed" // the name of the node that has passed the request on
)

// place says which node answers a request.
type place int

const (
	here      place = iota // the node that was asked
	withState              // a node with the log, after the read barrier; others forward it
	atLeader               // the leader; others pass it on
	redirect               // the leader; others answer 307, unless they forward or can't
)

// route reports whether this node is to answer a request of the kind; the request
// it returns carries the state to read. Otherwise it has answered.
func (s *Server) route(where place, w http.ResponseWriter, r *http.Request) (*http.Request, bool) {
	opts, err := parseReadOptions(r)
	if err != nil {
		s.refuse(w, r, err)
		return nil, false
	}
	if where == here { // whatever is asked for, it is not the state
		return s.withState(w, r, 0)
	}
	if where == withState && !opts.Consistent {
		if opts.Stale && s.deps.Cluster.HasLog() {
			return s.withState(w, r, opts.Index)
		}
		switch fresh, hasLog := s.barrier(r.Context()), s.deps.Cluster.HasLog(); {
		case hasLog && fresh != lagging:
			return s.withState(w, r, opts.Index)
		case fresh == unconfirmed && r.Header.Get(headerPassed) == "":
			if voter, ok := s.reachableVoter(r.Context()); ok {
				s.proxy(w, r, voter, "a voter, ")
				return nil, false
			}
		}
	}
	return s.routeToLeader(where, w, r, opts)
}

// routeToLeader is route for requests that only the leader can serve.
func (s *Server) routeToLeader(where place, w http.ResponseWriter, r *http.Request, opts ReadInput) (*http.Request, bool) {
	leader, ok := s.awaitLeader(r.Context())
	switch {
	case !ok:
		s.refuse(w, r, problem(http.StatusServiceUnavailable, CodeNoLeader,
			"the cluster has no leader now (%s): try again, or see `narwhal status` on a node", s.deps.Cluster.Health().Tolerance))
		return nil, false
	case leader.ID == s.deps.Cluster.Self():
		// VerifyLeader also waits for a new leader's backlog, however long that takes.
		if opts.Consistent || !s.deps.Cluster.HasLog() || s.barrier(r.Context()) != upToDate {
			if err := s.deps.Cluster.VerifyLeader(r.Context()); err != nil {
				s.refuse(w, r, s.asProblem(ErrNotLeader))
				return nil, false
			}
		}
		return s.withState(w, r, opts.Index)
	case where == redirect && s.mayRedirect(r, leader):
		s.sendToLeader(w, r, leader)
	default:
		s.proxy(w, r, leader.ID, "the leader, ")
	}
	return nil, false
}

// refuse says why a request is not answered: to people on a page, to programs as JSON.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, p *Problem) {
	if fromPerson(r) {
		w.Header().Set("Retry-After", p.retryAfter)
		s.pages.Problem(w, r, p)
		return
	}
	p.write(w)
}

// fromPerson reports whether a browser asks for a page.
func fromPerson(r *http.Request) bool {
	return !strings.HasPrefix(r.URL.Path, "/api/") && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// mayRedirect reports whether the client can follow a redirect to the leader. A session's cookie
// is not sent to another host, and the client of a proxy or of another node may reach only that.
func (s *Server) mayRedirect(r *http.Request, leader Leader) bool {
	indirect := r.Context().Value(fromPage) != nil || r.Header.Get(headerPassed) != "" || s.viaProxy(r)
	return !s.config.Forward && leader.APIAddr != "" && !callerOf(r.Context()).Session && !indirect
}

// viaProxy reports whether a request came from a trusted proxy, or over HTTPS. The leader's own
// address is plain HTTP, so a redirect to it would expose the token.
func (s *Server) viaProxy(r *http.Request) bool {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	return strings.HasPrefix(Origin(r), "https:") || err == nil && s.trustedProxy(peer.Addr().Unmap())
}

func (s *Server) trustedProxy(addr netip.Addr) bool {
	return slices.ContainsFunc(s.config.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// parseReadOptions reads the query options that select the state for a request.
func parseReadOptions(r *http.Request) (opts ReadInput, p *Problem) {
	q := r.URL.Query()
	if opts.Consistent, p = boolOption(q, "consistent"); p != nil {
		return opts, p
	}
	if opts.Stale, p = boolOption(q, "stale"); p != nil {
		return opts, p
	}
	if text := q.Get("index"); text != "" {
		var err error
		if opts.Index, err = strconv.ParseUint(text, 10, 64); err != nil {
			return opts, problem(http.StatusUnprocessableEntity, CodeInvalid, "index: want the number of an earlier answer's %s", HeaderIndex)
		}
	}
	return opts, nil
}

// boolOption reads a query option. One without a value is true.
func boolOption(q url.Values, name string) (bool, *Problem) {
	text := q.Get(name)
	if text == "" {
		return q.Has(name), nil
	}
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s: want true or false", name)
	}
	return v, nil
}

// withState waits until the state here holds index, and has the request carry it.
func (s *Server) withState(w http.ResponseWriter, r *http.Request, index uint64) (*http.Request, bool) {
	state := s.deps.State.State()
	if state.Index() < index {
		ctx, cancel := context.WithTimeout(r.Context(), s.config.HoldForIndex)
		defer cancel()
		var err error
		if state, err = s.deps.State.Wait(ctx, index); err != nil {
			s.refuse(w, r, problem(http.StatusServiceUnavailable, CodeIndexTimeout,
				"this node is at index %d and has not come to %d: try again, or ask another node", state.Index(), index))
			return nil, false
		}
	}
	if p := outside(r, state); p != nil {
		s.refuse(w, r, p)
		return nil, false
	}
	w.Header().Set(HeaderIndex, strconv.FormatUint(state.Index(), 10))
	return r.WithContext(context.WithValue(r.Context(), stateRead, state)), true
}

// stateOf is the state that route chose.
func stateOf(ctx context.Context) *fsm.State {
	state, _ := ctx.Value(stateRead).(*fsm.State)
	return state
}

// awaitLeader gives the leader, after an election if there has to be one.
func (s *Server) awaitLeader(ctx context.Context) (Leader, bool) {
	leader, changed := s.deps.Cluster.Leader()
	if leader.ID != "" {
		return leader, true
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.HoldWithoutLeader)
	defer cancel()
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return Leader{}, false
		}
		if leader, changed = s.deps.Cluster.Leader(); leader.ID != "" {
			return leader, true
		}
	}
}

// sendToLeader answers 307: method and body stay. Clients drop the token when the
// host is another one; narwhal's own adds it again for the host named here.
func (s *Server) sendToLeader(w http.ResponseWriter, r *http.Request, leader Leader) {
	target := url.URL{Scheme: "http", Host: leader.APIAddr, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}
	w.Header().Set(HeaderLeader, leader.APIAddr)
	w.Header().Set("Location", target.String())
	w.WriteHeader(http.StatusTemporaryRedirect)
}

// proxy passes a request on to another node, body and answer as they stream. The
// other node looks at its token or session again. It does so once: nodes that
// disagree about who leads would send a request around between them.
func (s *Server) proxy(w http.ResponseWriter, r *http.Request, to fsm.NodeID, who string) {
	if from := r.Header.Get(headerPassed); from != "" {
		problem(http.StatusServiceUnavailable, CodeLoop,
			"node %q forwarded the request, but this node cannot serve it either: leadership is changing, try again", from).write(w)
		return
	}
	p := httputil.ReverseProxy{
		Transport:     s.deps.Transport.Node(to),
		FlushInterval: -1, // streams
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme, pr.Out.URL.Host = "http", string(to)
			pr.Out.Host = pr.In.Host // what the other node compares the origin with
			scheme, _, _ := strings.Cut(Origin(pr.In), ":")
			pr.Out.Header.Set("X-Forwarded-Proto", scheme)
			pr.Out.Header.Set(headerPassed, string(s.deps.Cluster.Self()))
		},
		ModifyResponse: func(resp *http.Response) error {
			for key := range resp.Header {
				w.Header().Del(key) // each header once: the other node has set them too
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() != nil {
				return // the client has gone
			}
			s.log.Warn("pass request on", "node", to, "path", r.URL.Path, "err", err)
			s.refuse(w, r, problem(http.StatusServiceUnavailable, CodeNodeUnreachable, "%snode %s, does not answer: try again", who, s.nodeName(to)))
		},
	}
	p.ServeHTTP(w, r)
}

// nodeName is a node's name for people, with its ID.
func (s *Server) nodeName(id fsm.NodeID) string {
	for _, m := range s.deps.Cluster.Members() {
		if m.ID == id && m.Name != "" {
			return m.Name + " (" + string(id) + ")"
		}
	}
	return string(id)
}

// placed is huma's form of route.
func (s *Server) placed(where place) huma.Middlewares {
	return huma.Middlewares{func(ctx huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(ctx)
		if r, ok := s.route(where, w, r); ok {
			next(humago.NewContext(ctx.Operation(), r, w))
		}
	}}
}

// raw makes a plain handler of the same kind.
func (s *Server) raw(where place, handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r, ok := s.route(where, w, r); ok {
			handle(w, r)
		}
	}
}

// writeWithin bounds how long a client may take to read what is written next.
const writeWithin = 30 * time.Second
