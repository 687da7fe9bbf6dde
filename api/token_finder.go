package api

import (
	"context"
	"encoding/hex"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// tokenFinder looks up API tokens and sessions, in the local state or on another node.
type tokenFinder struct {
	state   State
	cluster Cluster
	barrier *readBarrier
	peers   *peerClient

	now         func() time.Time
	peerTimeout time.Duration
	proxies     trustedProxies

	badTokenLimiter *access.Limiter // unknown tokens, by client address
	cache           tokenCache
}

// lookupFor returns the function that looks up the token of r. Lookups of unknown tokens are rate limited by
// address, because each can cost a request to the leader.
func (f *tokenFinder) lookupFor(r *http.Request) access.TokenLookup {
	addr := f.proxies.clientAddr(r)
	return func(ctx context.Context, digest []byte) (*fsm.APIToken, error) {
		token, err := f.find(ctx, digest, func() *Problem { return tooManyRequests(f.badTokenLimiter.Wait(addr)) })
		// 503 is from a peer that does not know the token either, and has no leader.
		if token == nil && err == nil || hasStatus(err, http.StatusServiceUnavailable) {
			f.badTokenLimiter.Take(addr)
		}
		return token, err
	}
}

// find reads a token like any other state: behind the read barrier, or from another node. It returns nil if the
// token does not exist.
func (f *tokenFinder) find(ctx context.Context, digest []byte, checkLimit func() *Problem) (*fsm.APIToken, error) {
	token, known := f.state.State().Credential(digest)
	known = known && f.cluster.HasLog()
	isRead := sharedBarrier(ctx) != nil
	if known && !isRead {
		return token, nil
	}
	leader, _ := f.cluster.Leader()
	isLeader := leader.ID == f.cluster.Self()
	if !known && !isLeader {
		if p := checkLimit(); p != nil {
			return nil, p
		}
	}
	if f.cluster.HasLog() {
		if fresh := f.barrier.wait(ctx); fresh != lagging || isLeader && known {
			return f.findLocal(digest, fresh)
		}
	}
	lookup := tokenLookup{digest: hex.EncodeToString(digest), anyVoter: isRead}
	return f.cache.get(lookup, f.now(), func() (*fsm.APIToken, error) { return f.findRemote(ctx, lookup) })
}

// findLocal reads the local state. Only an up-to-date state proves that a token does not exist.
func (f *tokenFinder) findLocal(digest []byte, fresh freshness) (*fsm.APIToken, error) {
	if token, ok := f.state.State().Credential(digest); ok {
		return token, nil
	}
	if fresh != upToDate {
		return nil, errors.New("no leader is responding")
	}
	return nil, nil
}

// findRemote requests a token from the leader or a voter.
func (f *tokenFinder) findRemote(ctx context.Context, lookup tokenLookup) (*fsm.APIToken, error) {
	fresh := f.barrier.wait(ctx)
	leader, _ := f.cluster.Leader()
	from, timeout := leader.ID, f.peerTimeout
	if fresh == unconfirmed && lookup.anyVoter {
		from, _ = f.barrier.reachableVoter(ctx)
		timeout += f.barrier.prober.maxWait() // the voter first waits for a leader, too
	}
	switch from {
	case "":
		return nil, errNoLeader
	case f.cluster.Self():
		return nil, errLeaderBacklog
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	token, err := callPeer(ctx, f.peers, tokenCall, from, digestRequest{lookup.digest})
	if hasStatus(err, http.StatusNotFound) {
		return nil, nil
	}
	return token, err
}

// tokenCall looks up a token by its digest.
var tokenCall = peer.Call[digestRequest, *fsm.APIToken]{
	Method: http.MethodGet, Path: nodePrefix + "/grants/{digest}", InURL: true,
}

func (f *tokenFinder) serveLookup(ctx context.Context, request digestRequest) (token *fsm.APIToken, _ error) {
	if digest, err := hex.DecodeString(request.Digest); err == nil {
		if token, err = f.findLocal(digest, f.barrier.wait(ctx)); err != nil {
			return nil, problem(http.StatusServiceUnavailable, CodeNoLeader, "cannot verify the token (%s): try again", err)
		}
	}
	if token == nil {
		return nil, problem(http.StatusNotFound, CodeNotFound, "token not found")
	}
	return token, nil
}

// tokenLookup is a token lookup on another node.
type tokenLookup struct {
	digest string // hexadecimal
	// anyVoter allows asking a voter if no leader responds. It is set only for reads, because the voter may have
	// missed the token's revocation.
	anyVoter bool
}

// tokenCache caches the results of recent lookups on other nodes.
type tokenCache struct {
	mu      sync.Mutex
	entries map[tokenLookup]cachedToken
}

type cachedToken struct {
	token   *fsm.APIToken // nil if the token does not exist
	expires time.Time
}

const (
	// tokenCacheTTL is how long a node without the Raft log may still accept a revoked token.
	tokenCacheTTL   = 2 * time.Second
	maxCachedTokens = 1000
)

func (c *tokenCache) get(key tokenLookup, now time.Time, fetch func() (*fsm.APIToken, error)) (*fsm.APIToken, error) {
	c.mu.Lock()
	cached, ok := c.entries[key]
	c.mu.Unlock()
	if ok && now.Before(cached.expires) {
		return cached.token, nil
	}
	token, err := fetch()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCachedTokens {
		c.entries = make(map[tokenLookup]cachedToken)
	}
	c.entries[key] = cachedToken{token, now.Add(tokenCacheTTL)}
	return token, nil
}
