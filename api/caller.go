package api

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
)

// callerOf is who the guard has let in.
func callerOf(ctx context.Context) access.Caller {
	c, _ := ctx.Value(letIn).(access.Caller)
	return c
}

// BuildsOf yields the builds that the sender of a request may see, from the newest to the
// oldest, starting below before; 0 starts at the newest.
func BuildsOf(ctx context.Context, before fsm.BuildID) iter.Seq[*fsm.Build] {
	caller := callerOf(ctx)
	return func(yield func(*fsm.Build) bool) {
		for b := range stateOf(ctx).Builds(before) {
			if caller.Sees(b.Commit.Repo) && !yield(b) {
				return
			}
		}
	}
}

// startedBy is what a build notes of who has started it, once all nodes can read that.
func startedBy(ctx context.Context, s *fsm.State) string {
	if s.Version() < 3 {
		return ""
	}
	return callerOf(ctx).Name
}

// outside says that a build, or the build of a job, which a path names, is none of the
// caller's business: as if it were not there. It is nil where it is. One that is not there
// yet is nobody's: it may turn out to be another's while the handler waits for it.
func outside(r *http.Request, state *fsm.State) *Problem {
	caller := callerOf(r.Context())
	if caller.Whole() {
		return nil
	}
	id, ok := buildInPath(r)
	if !ok {
		return nil
	}
	if b, there := state.Build(id); !there || !caller.Sees(b.Commit.Repo) {
		return noBuild(id)
	}
	return nil
}

// buildInPath returns the build that a path names, directly or by one of its jobs.
func buildInPath(r *http.Request) (fsm.BuildID, bool) {
	path := strings.TrimPrefix(r.URL.Path, prefix)
	text, _, _ := strings.Cut(r.PathValue("id"), ".")
	id, err := strconv.ParseUint(text, 10, 64)
	return fsm.BuildID(id), err == nil && (strings.HasPrefix(path, "/builds/") || strings.HasPrefix(path, "/jobs/"))
}

// grantPath is where a node asks another one for a grant, on NodeHandler.
func grantPath(digest string) string { return nodePrefix + "/grants/" + digest }

// grantsFor looks up the grant of a request's token. Lookups of unknown tokens are rate
// limited by address, because each can cost a request to the leader.
func (s *Server) grantsFor(r *http.Request) access.Grants {
	from := s.sender(r)
	return func(ctx context.Context, digest []byte) (*fsm.Grant, error) {
		g, err := s.findGrant(ctx, digest, func() *Problem { return tooMany(s.doubts.Wait(from)) })
		var p *Problem // 503 from a peer: it does not know the token either, and has no leader
		if g == nil && err == nil || errors.As(err, &p) && p.Status == http.StatusServiceUnavailable {
			s.doubts.Take(from)
		}
		return g, err
	}
}

// findGrant reads a grant like any other state: behind the read barrier, or from another node.
// It returns nil if there is none.
func (s *Server) findGrant(ctx context.Context, digest []byte, mayAsk func() *Problem) (*fsm.Grant, error) {
	g, known := s.deps.State.State().Grant(digest)
	known = known && s.deps.Cluster.HasLog()
	isRead := sharedBarrier(ctx) != nil
	if known && !isRead {
		return g, nil
	}
	leader, _ := s.deps.Cluster.Leader()
	leads := leader.ID == s.deps.Cluster.Self()
	if !known && !leads {
		if p := mayAsk(); p != nil {
			return nil, p
		}
	}
	if s.deps.Cluster.HasLog() {
		if fresh := s.barrier(ctx); fresh != lagging || leads && known {
			return s.localGrant(digest, fresh)
		}
	}
	lookup := grantLookup{digest: hex.EncodeToString(digest), anyVoter: isRead}
	return s.asked.ask(lookup, s.config.Now(), func() (*fsm.Grant, error) { return s.remoteGrant(ctx, lookup) })
}

// localGrant reads the local state. Only an up-to-date state proves that a grant does not exist.
func (s *Server) localGrant(digest []byte, fresh freshness) (*fsm.Grant, error) {
	if g, ok := s.deps.State.State().Grant(digest); ok {
		return g, nil
	}
	if fresh != upToDate {
		return nil, errors.New("no leader responds")
	}
	return nil, nil
}

// grantLookup is a request for a grant to another node.
type grantLookup struct {
	digest string // hexadecimal
	// anyVoter allows asking a voter if no leader responds. Only reads do, because that voter
	// may have missed the token's revocation.
	anyVoter bool
}

// remoteGrant asks the leader or a voter for a grant.
func (s *Server) remoteGrant(ctx context.Context, lookup grantLookup) (*fsm.Grant, error) {
	fresh := s.barrier(ctx)
	leader, _ := s.deps.Cluster.Leader()
	from := leader.ID
	if fresh == unconfirmed && lookup.anyVoter {
		from, _ = s.reachableVoter(ctx)
	}
	switch from {
	case "":
		return nil, errNoLeader
	case s.deps.Cluster.Self():
		return nil, errLeaderBacklog
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.AskWithin)
	defer cancel()
	g := &fsm.Grant{}
	err := s.askPeer(ctx, from, http.MethodGet, grantPath(lookup.digest), g)
	var p *Problem
	if errors.As(err, &p) && p.Status == http.StatusNotFound {
		return nil, nil
	}
	return g, err
}

// sendGrant serves grantPath.
func (s *Server) sendGrant(w http.ResponseWriter, r *http.Request) {
	var g *fsm.Grant
	if digest, err := hex.DecodeString(r.PathValue("digest")); err == nil {
		if g, err = s.localGrant(digest, s.barrier(r.Context())); err != nil {
			problem(http.StatusServiceUnavailable, CodeNoLeader, "cannot verify the token (%s): try again", err).write(w)
			return
		}
	}
	if g == nil {
		problem(http.StatusNotFound, CodeNotFound, "there is no such token").write(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(g) // the node has gone: it asks again
}

// askedGrants are what the leader has said of tokens a moment ago.
type askedGrants struct {
	mu    sync.Mutex
	known map[grantLookup]askedGrant
}

type askedGrant struct {
	grant *fsm.Grant // nil: there is none
	until time.Time
}

const (
	// grantKept is how long a node without the log may let a token in that was revoked.
	grantKept = 2 * time.Second
	maxAsked  = 1000
)

func (a *askedGrants) ask(key grantLookup, now time.Time, ask func() (*fsm.Grant, error)) (*fsm.Grant, error) {
	a.mu.Lock()
	was, ok := a.known[key]
	a.mu.Unlock()
	if ok && now.Before(was.until) {
		return was.grant, nil
	}
	g, err := ask()
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.known == nil || len(a.known) >= maxAsked {
		a.known = make(map[grantLookup]askedGrant)
	}
	a.known[key] = askedGrant{g, now.Add(grantKept)}
	return g, nil
}

// sender names where a request comes from, for limits: an address, or the network that is
// given to one customer. Of those that it went through, each has noted the one before it,
// and what an operator's proxies have noted is believed.
func (s *Server) sender(r *http.Request) string {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	addr := at.Addr().Unmap()
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for i := len(hops) - 1; i >= 0 && s.trustedProxy(addr); i-- {
		before, err := netip.ParseAddr(strings.TrimSpace(hops[i]))
		if err != nil {
			break
		}
		addr = before.Unmap()
	}
	if addr.Is6() {
		if network, err := addr.Prefix(64); err == nil {
			return network.String()
		}
	}
	return strings.ToLower(addr.String())
}

// notYours refuses what is about a repository that the caller's token is not for.
func notYours(ctx context.Context, repo string) *Problem {
	c := callerOf(ctx)
	of := "the repository " + repo
	if repo == "" {
		of = "all repositories"
	}
	return problem(http.StatusForbidden, CodeForbidden, "this is about %.200s, and the token %s is for %s only", of, c.Name, strings.Join(c.Scope, ", "))
}

// MayPush reports whether an unsigned POST /commit has a token that may start any build.
func (s *Server) MayPush(r *http.Request) bool {
	_, ok := s.Pusher(r)
	return ok
}

// Pusher is like MayPush, and also returns the token's name.
func (s *Server) Pusher(r *http.Request) (name string, ok bool) {
	need := access.Need{Role: fsm.RoleDeveloper}
	caller, refused := s.identify(r, need)
	if refused != nil || caller.Session || need.Refuses(caller) != "" {
		return "", false
	}
	return caller.Name, true
}
