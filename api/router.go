package api

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// narwhal's HTTP headers.
const (
	HeaderIndex       = "X-Narwhal-Index"  // index of the state that was read, or that includes the write
	HeaderLeader      = "X-Narwhal-Leader" // host:port of the leader's API, in a 307 response
	headerForwardedBy = "X-Narwhal-Passed" // ID of the node that forwarded the request
)

// routePolicy says which node serves a request.
type routePolicy int

const (
	onThisNode    routePolicy = iota // the node that received it
	onReplica                        // a node with the Raft log, after the read barrier; others forward it
	preferReplica                    // like onReplica, but with ?partial=true, this node if it reaches no leader or voter
	proxyToLeader                    // the leader; others forward it
	leaderWrite                      // the leader; others redirect with 307 if they can, or forward it
)

// router decides which node serves a request, and forwards or redirects the request if that is
// another node.
type router struct {
	*responder
	cluster   Cluster
	barrier   *readBarrier
	state     State
	history   *history.Store
	transport Transport
	peers     *peerClient

	forward       bool
	indexTimeout  time.Duration
	leaderTimeout time.Duration
	proxies       trustedProxies
}

// route reports whether this node should serve r. If so, the returned request carries the state to read. Otherwise
// route has already responded, by forwarding, redirecting or failing the request.
func (rt *router) route(policy routePolicy, w http.ResponseWriter, r *http.Request) (*http.Request, bool) {
	opts, err := parseReadOptions(r)
	if err != nil {
		rt.reject(w, r, err)
		return nil, false
	}
	if policy == onThisNode { // the response does not depend on a fresh state
		return rt.attachState(w, r, 0)
	}
	if (policy == onReplica || policy == preferReplica) && !opts.Consistent {
		if opts.Stale && rt.cluster.HasLog() {
			return rt.attachState(w, r, opts.Index)
		}
		switch fresh, hasLog := rt.barrier.wait(r.Context()), rt.cluster.HasLog(); {
		case hasLog && fresh != lagging:
			return rt.attachState(w, r, opts.Index)
		case fresh == unconfirmed && r.Header.Get(headerForwardedBy) == "":
			if voter, ok := rt.barrier.reachableVoter(r.Context()); ok {
				rt.proxy(w, r, voter, "voter ")
				return nil, false
			}

			// Other clients would read the missing counts as those of an idle cluster.
			partial, _ := boolOption(r.URL.Query(), "partial")
			if leader, _ := rt.cluster.Leader(); policy == preferReplica && partial && leader.ID == "" {
				return rt.attachState(w, r, opts.Index)
			}
		}
	}
	return rt.routeToLeader(policy, w, r, opts)
}

// routeToLeader is route for requests that only the leader can serve.
func (rt *router) routeToLeader(policy routePolicy, w http.ResponseWriter, r *http.Request, opts ReadInput) (*http.Request, bool) {
	leader, ok := rt.awaitLeader(r.Context())
	switch {
	case !ok:
		rt.reject(w, r, problem(http.StatusServiceUnavailable, CodeNoLeader,
			"the cluster has no leader (%s): try again, or run `narwhal status` on a node", rt.cluster.Health().Tolerance))
		return nil, false
	case leader.ID == rt.cluster.Self():
		// VerifyLeader also waits for a new leader's backlog, however long that takes.
		if opts.Consistent || !rt.cluster.HasLog() || rt.barrier.wait(r.Context()) != upToDate {
			if err := rt.cluster.VerifyLeader(r.Context()); err != nil {
				rt.reject(w, r, rt.asProblem(ErrNotLeader))
				return nil, false
			}
		}
		return rt.attachState(w, r, opts.Index)
	case policy == leaderWrite && rt.mayRedirect(r, leader):
		rt.redirectToLeader(w, r, leader)
	default:
		rt.proxy(w, r, leader.ID, "leader ")
	}
	return nil, false
}

// mayRedirect reports whether the client can follow a redirect to the leader. A browser does not send the session
// cookie to another host, and a client that came through a proxy or another node may be unable to reach the leader.
// A client may also not trust the certificate of a leader that serves HTTPS, which need not cover its advertised address.
func (rt *router) mayRedirect(r *http.Request, leader Leader) bool {
	indirect := r.Context().Value(fromPageKey) != nil || r.Header.Get(headerForwardedBy) != "" || rt.viaProxy(r)
	return !rt.forward && leader.APIAddr != "" && !leader.TLS && !callerOf(r.Context()).Session && !indirect
}

// viaProxy reports whether a request came from a trusted proxy, or over HTTPS. Redirects go to a plain HTTP
// address, so one would expose the token.
func (rt *router) viaProxy(r *http.Request) bool {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	return strings.HasPrefix(Origin(r), "https:") || err == nil && rt.proxies.contains(peer.Addr().Unmap())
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
			return opts, problem(http.StatusUnprocessableEntity, CodeInvalid,
				"index: must be a number, such as the %s of an earlier response", HeaderIndex)
		}
	}
	return opts, nil
}

// boolOption parses a boolean query option. An option without a value is true.
func boolOption(q url.Values, name string) (bool, *Problem) {
	text := q.Get(name)
	if text == "" {
		return q.Has(name), nil
	}
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s: must be true or false", name)
	}
	return v, nil
}

// attachState waits until the local state has reached index, checks the caller's scope, and adds the state to the
// request's context.
func (rt *router) attachState(w http.ResponseWriter, r *http.Request, index uint64) (*http.Request, bool) {
	state := rt.state.State()
	if state.Index() < index {
		ctx, cancel := context.WithTimeout(r.Context(), rt.indexTimeout)
		defer cancel()
		var err error
		if state, err = rt.state.Wait(ctx, index); err != nil {
			rt.reject(w, r, problem(http.StatusServiceUnavailable, CodeIndexTimeout,
				"this node is at index %d and has not reached %d: try again, or use another node", state.Index(), index))
			return nil, false
		}
	}
	ctx := withHistory(r.Context(), rt.history, state)
	if id, ok := buildInPath(r); ok {
		state = historyOf(ctx).StateWith(id)
	}
	if p := cmp.Or(HistoryProblem(ctx), checkBuildScope(r, state)); p != nil {
		rt.reject(w, r, p)
		return nil, false
	}
	w.Header().Set(HeaderIndex, strconv.FormatUint(state.Index(), 10))
	return withRequestedRepo(r.WithContext(context.WithValue(ctx, stateKey, state)), state), true
}

// stateOf returns the state that route selected for a request.
func stateOf(ctx context.Context) *fsm.State {
	state, _ := ctx.Value(stateKey).(*fsm.State)
	return state
}

// awaitLeader returns the leader. If there is none, it waits up to leaderTimeout for an election.
func (rt *router) awaitLeader(ctx context.Context) (Leader, bool) {
	leader, changed := rt.cluster.Leader()
	if leader.ID != "" {
		return leader, true
	}
	ctx, cancel := context.WithTimeout(ctx, rt.leaderTimeout)
	defer cancel()
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return Leader{}, false
		}
		if leader, changed = rt.cluster.Leader(); leader.ID != "" {
			return leader, true
		}
	}
}

// redirectToLeader responds with 307, which preserves the method and body. HTTP clients drop the token when the host
// changes; narwhal's client adds it again for the host in HeaderLeader.
func (rt *router) redirectToLeader(w http.ResponseWriter, r *http.Request, leader Leader) {
	target := url.URL{
		Scheme: "http", Host: leader.APIAddr, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery,
	}
	w.Header().Set(HeaderLeader, leader.APIAddr)
	w.Header().Set("Location", target.String())
	w.WriteHeader(http.StatusTemporaryRedirect)
}

// proxy forwards a request to another node and streams both bodies. The other node authenticates the request again.
// A request is forwarded at most once, because nodes that disagree about the leader would otherwise forward it in a
// loop. rolePrefix describes the node in error messages.
func (rt *router) proxy(w http.ResponseWriter, r *http.Request, to fsm.NodeID, rolePrefix string) {
	if from := r.Header.Get(headerForwardedBy); from != "" {
		problem(http.StatusServiceUnavailable, CodeLoop,
			"node %q forwarded the request, but this node cannot serve it either: leadership is changing, try again",
			from).write(w)
		return
	}
	p := httputil.ReverseProxy{
		Transport:     rt.transport.Node(to),
		FlushInterval: -1, // flush immediately, for streams
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme, pr.Out.URL.Host = "http", string(to)
			pr.Out.Host = pr.In.Host // the other node compares it with Origin
			scheme, _, _ := strings.Cut(Origin(pr.In), ":")
			pr.Out.Header.Set("X-Forwarded-Proto", scheme)
			pr.Out.Header.Set(headerForwardedBy, string(rt.cluster.Self()))
		},
		ModifyResponse: func(resp *http.Response) error {
			for key := range resp.Header {
				w.Header().Del(key) // the other node sets the same headers
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() != nil {
				return // the client has disconnected
			}
			rt.log.Warn("forwarding request failed", "node", to, "path", r.URL.Path, "error", err)
			rt.reject(w, r,
				problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
					"%snode %s is unreachable: try again", rolePrefix, rt.peers.nodeName(to)))
		},
	}
	p.ServeHTTP(w, r)
}
