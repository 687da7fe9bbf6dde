package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// A push may omit the objects of earlier bundles of its repository, which are its bases. This file selects the bases that
// a client is offered, and checks those that it then names. Both come only from the builds of that repository, or
// from its remote (push_remote_base.go).

const (
	// maxBases limits the bases of one push, and so the work of a node that has none of them.
	maxBases = 8
	// maxChains limits the chains that are offered. A repository has several after pushes of unrelated or shallow history.
	maxChains = 3
	// maxBaseBuilds is the number of a repository's manual builds that are searched for bases.
	maxBaseBuilds = 100
	// minBasePack is the size in bytes below which a bundle does not extend a chain. Its objects are sent again.
	minBasePack = 32 << 10
)

// PushBases lists the bundles whose objects a push may omit.
type PushBases struct {
	Chains []PushChain `json:"chains" doc:"Most recently used first"`
}

// PushChain is a list of bundles in which each depends only on those before it.
type PushChain struct {
	Bases []PushBase `json:"bases"`
}

// PushBase describes a stored bundle.
type PushBase struct {
	Bundle  string   `json:"bundle" doc:"SHA-256 of the bundle"`
	Head    string   `json:"head" doc:"Its newest commit, not counting uncommitted changes"`
	Commits []string `json:"commits,omitempty" doc:"Some of its commits, without those listed earlier in the chain"`
	Tags    []string `json:"tags,omitempty" doc:"Object IDs of its tags, without those listed earlier in the chain"`
	Shallow []string `json:"shallow,omitempty" doc:"Commits whose parents it omits"`
}

func (h *pushHandler) registerBases(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-push-bases", Method: http.MethodGet, Path: prefix + "/push/bases", Tags: []string{"builds"},
		Summary: "List the earlier uploads whose objects a push may omit",
		Description: "To use a chain or its beginning, pass the digests to the push as `base`, in order. " +
			"Served by the leader; other nodes forward the request.",
		Middlewares: reg.routed(proxyToLeader),
	}, h.listBases)
	handlePeer(reg, bundleSummaryCall, h.serveSummary)
}

func (h *pushHandler) listBases(ctx context.Context, in *struct {
	Repo string `query:"repo" required:"true" minLength:"1" maxLength:"1024"`
},
) (*struct{ Body PushBases }, error) {
	in.Repo = requestedRepo(ctx, h.state.State(), in.Repo)
	if !callerOf(ctx).CanSee(in.Repo) {
		return nil, outOfScope(ctx, in.Repo)
	}
	out := PushBases{Chains: []PushChain{}}
	for _, bundles := range recentChains(h.recentPushes(ctx, in.Repo)) {
		if chain := trimChain(h.summarizeChain(ctx, bundles)); len(chain.Bases) > 0 {
			out.Chains = append(out.Chains, chain)
		}
	}
	return &struct{ Body PushBases }{out}, nil
}

// recentPushes returns the builds of a repository's latest pushes, newest first, and then their retries, which may have
// outlasted them. It returns none until the state version supports bases. If the history is unreadable, the list is only
// shorter.
func (h *pushHandler) recentPushes(ctx context.Context, repo string) []*fsm.Build {
	state, searched := h.state.State(), 0
	if !state.SupportsBundleBases() {
		return nil
	}
	var pushes, retries []*fsm.Build
	for b := range historyStore(ctx).View(ctx, state).Builds(history.Query{Repo: repo, Event: fsm.EventManual}) {
		switch {
		case b.Commit.Bundle == "":
		case b.RetryOf == 0:
			pushes = append(pushes, b)
		default:
			retries = append(retries, b)
		}
		if searched++; searched == maxBaseBuilds {
			break
		}
	}
	return append(pushes, retries...)
}

// verifiedBundles returns the bases of a build, and also its own bundle if the plan job has imported it. Until then,
// git's integrity checks may still reject that bundle.
func verifiedBundles(b *fsm.Build) []fsm.Blob {
	if b.Jobs > 1 || b.Status == fsm.Passed || b.Cause == fsm.CauseConfig {
		return slices.Collect(b.Commit.Bundles())
	}
	return b.Commit.BundleBases
}

// recentChains returns the newest chain that starts with each complete bundle. It omits a chain if its newest build
// could not import the commit, because a base may be the cause.
func recentChains(pushes []*fsm.Build) (chains [][]fsm.Blob) {
	seen := map[string]bool{}
	for _, b := range pushes {
		chain := verifiedBundles(b)
		if len(chain) == 0 || seen[chain[0].Digest] {
			continue
		}
		seen[chain[0].Digest] = true
		if importFailed := b.Jobs <= 1 && b.Cause == fsm.CauseCheckout; !importFailed && len(chains) < maxChains {
			chains = append(chains, chain)
		}
	}
	return chains
}

// summarizeChain returns the summaries of a chain's bundles, up to the first that is unavailable or unsuitable.
func (h *pushHandler) summarizeChain(ctx context.Context, chain []fsm.Blob) (summaries []bundleSummary) {
	for _, b := range chain {
		summary, found := h.findSummary(ctx, b)
		if !found || summary.Head == "" || len(summaries) == 0 && summary.Incremental {
			break
		}
		summaries = append(summaries, summary)
	}
	return summaries
}

// trimChain returns the part of a chain that the next push should use. It drops the last bundle if that saves little,
// and shortens a chain that has grown too long.
func trimChain(summaries []bundleSummary) PushChain {
	var bases []PushBase
	listed := map[string]bool{}
	isListed := func(oid string) bool { return listed[oid] }
	for i, s := range summaries {
		s.Commits, s.Tags = slices.DeleteFunc(s.Commits, isListed), slices.DeleteFunc(s.Tags, isListed)
		added := slices.Concat(s.Commits, s.Tags)
		if i > 0 && i == len(summaries)-1 && (s.PackSize < minBasePack || len(added) == 0) {
			break
		}
		for _, oid := range added {
			listed[oid] = true
		}
		bases = append(bases, s.PushBase)
	}
	if len(bases) > maxBases {
		bases = bases[:mergeFrom(summaries)]
	}
	return PushChain{bases}
}

// mergeFrom returns the index from which the next push replaces the bundles of a full chain with one. That is the
// first bundle that is no larger than all later ones together, so large uploads are rarely repeated.
func mergeFrom(summaries []bundleSummary) int {
	from, later := maxBases-1, int64(0)
	for i, s := range slices.Backward(summaries) {
		if s.PackSize <= later {
			from = min(from, i)
		}
		later += s.PackSize
	}
	return from
}

// acceptBases checks the bases that a push names, and returns them once each is stored like the push's own bundle. The
// error is the same for a bundle that does not exist and for one of another repository.
func (h *pushHandler) acceptBases(ctx context.Context, repo string, digests []string) ([]fsm.Blob, error) {
	if len(digests) == 0 {
		return nil, nil
	}
	var known, bases []fsm.Blob
	for _, b := range h.recentPushes(ctx, repo) {
		known = append(known, verifiedBundles(b)...)
	}
	if r, ok := h.state.State().Repo(repo); ok {
		known = append(known, h.created.of(r.ID)...)
	}
	for _, digest := range digests {
		var holders []fsm.NodeID
		if i := slices.IndexFunc(known, func(b fsm.Blob) bool { return b.Digest == digest }); i >= 0 {
			var err error
			if holders, err = h.replicate(ctx, known[i]); err != nil {
				h.log.Warn("cannot replicate the base of a push; asking for a complete bundle", "digest", digest, "error", err)
			}
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if len(holders) == 0 {
			return nil, problem(http.StatusConflict, CodeBaseMissing,
				"base %.64q is not an available upload of %s: push a complete bundle", digest, repo)
		}
		bases = append(bases, fsm.Blob{Digest: digest, Holders: holders})
	}
	return bases, nil
}
