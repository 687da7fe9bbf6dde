package api

import (
	"context"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

// A repository without earlier uploads has no bases. A client can then ask for one with the history that its checkout
// shares with the repository's remote. Once a push names it, it is stored and offered like an upload.

// remoteBaseLifetime is how long a push may name a new base. No build refers to it yet, so it may be evicted afterwards.
const remoteBaseLifetime = time.Hour

// remoteBaseTimeout limits the creation and replication of a base. It is below the minute for which a node waits for the
// response to a request that it has forwarded.
const remoteBaseTimeout = 45 * time.Second

// NewPushBase is a request for a base with history from a repository's remote.
type NewPushBase struct {
	Repo    string   `json:"repo" minLength:"1" maxLength:"1024"`
	Commits []string `json:"commits" minItems:"1" maxItems:"256" pattern:"^[0-9a-f]{40}([0-9a-f]{24})?$" doc:"The commit to push and some of its ancestors, newest first"`
}

func (h *pushHandler) registerRemoteBase(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "create-push-base", Method: http.MethodPost, Path: prefix + "/push/bases", Tags: []string{"builds"},
		Summary: "Create a base for a push from the repository's remote",
		Description: "The base has the first of the commits that is on a branch or tag of the remote, with its history. " +
			"The response has no chain if there is no such commit, or if the remote cannot be read in time. " +
			"Served by the leader; other nodes forward the request.",
		Middlewares: reg.routed(proxyToLeader), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.createBase)
}

func (h *pushHandler) createBase(ctx context.Context, in *struct{ Body NewPushBase }) (*struct{ Body PushBases }, error) {
	state := h.state.State()
	name := requestedRepo(ctx, state, in.Body.Repo)
	if !callerOf(ctx).CanSee(name) {
		return nil, outOfScope(ctx, name)
	}
	out := &struct{ Body PushBases }{PushBases{Chains: []PushChain{}}}
	repo, ok := state.Repo(name)
	if !ok || !origin.HasTrustedURL(repo) || h.remoteBase == nil || !state.SupportsBundleBases() {
		return out, nil
	}
	limited, cancel := context.WithTimeout(ctx, remoteBaseTimeout)
	defer cancel()
	base, err := h.remoteBase(limited, name, in.Body.Commits, h.bundleLimit)
	if base != nil { // now, because a client waits only briefly for the response to a small upload
		base.Holders, err = h.replicate(limited, *base)
	}
	if err != nil {
		h.log.Info("cannot create a base from the remote; the push will upload its history", "repo", name, "error", err)
	}
	if base == nil || err != nil {
		return out, nil
	}
	if summary, found := h.findSummary(ctx, *base); found {
		h.created.add(repo.ID, *base)
		out.Body.Chains = []PushChain{{Bases: []PushBase{summary.PushBase}}}
	}
	return out, nil
}

// createdBases lists the bases that this node has created recently. After a change of leader, a push that names one
// is asked for its whole history.
type createdBases struct {
	mu    sync.Mutex
	bases map[createdBaseKey]createdBase
}

type createdBaseKey struct {
	repo   fsm.RepoID
	digest string
}

type createdBase struct {
	fsm.Blob
	expiresAt time.Time
}

func (c *createdBases) add(repo fsm.RepoID, base fsm.Blob) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bases == nil {
		c.bases = map[createdBaseKey]createdBase{}
	}
	now := time.Now()
	maps.DeleteFunc(c.bases, func(_ createdBaseKey, old createdBase) bool { return now.After(old.expiresAt) })
	c.bases[createdBaseKey{repo, base.Digest}] = createdBase{base, now.Add(remoteBaseLifetime)}
}

func (c *createdBases) of(repo fsm.RepoID) (bases []fsm.Blob) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, base := range c.bases {
		if key.repo == repo && time.Now().Before(base.expiresAt) {
			bases = append(bases, base.Blob)
		}
	}
	return bases
}
