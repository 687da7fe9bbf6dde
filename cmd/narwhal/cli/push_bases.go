package cli

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/bundle"
)

// The cluster is asked about each of a push's nearest ancestors, and then about those at twice the distance of the last.
const (
	nearAncestors = 128
	farAncestor   = 16_384
)

// pushBases returns the chains of bases that the cluster offers. If it has no earlier upload, it is asked for a base from
// the repository's remote. There are none if a request is rejected: an older node lacks the route, and the upload reports
// any other reason.
func (r *remote) pushBases(ctx context.Context, opts pushOptions) ([][]bundle.Base, error) {
	if opts.full {
		return nil, nil
	}
	offered, err := r.client.PushBases(ctx, opts.repo)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Status < http.StatusInternalServerError {
		return nil, nil
	}
	if err == nil && len(offered.Chains) == 0 {
		offered = r.remoteBase(ctx, opts)
	}
	chains := make([][]bundle.Base, len(offered.Chains))
	for i, chain := range offered.Chains {
		for _, base := range chain.Bases {
			chains[i] = append(chains[i], bundle.Base(base))
		}
	}
	return chains, err
}

// remoteBase asks for a base with the history that the repository's remote has. After an error it returns no chain,
// because the push also works without one.
func (r *remote) remoteBase(ctx context.Context, opts pushOptions) api.PushBases {
	commits := sampleAncestors(ctx, opts.dir, cmp.Or(opts.revision, "HEAD"))
	if len(commits) == 0 {
		return api.PushBases{}
	}
	r.live.Set("waiting for the cluster to get the history from the repository's remote")
	defer r.live.Clear()
	offered, _ := r.client.CreatePushBase(ctx, api.NewPushBase{Repo: opts.repo, Commits: commits})
	return offered
}

// sampleAncestors returns a commit and some of its ancestors, newest first. It returns none for a checkout without
// commits. It also returns none for a shallow clone, whose upload costs the nodes less than a base with the full history.
func sampleAncestors(ctx context.Context, dir, revision string) (commits []string) {
	if shallow, _ := bundle.Git(ctx, dir, "rev-parse", "--is-shallow-repository"); shallow != "false\n" {
		return nil
	}
	text, _ := bundle.Git(ctx, dir, "--no-replace-objects", "rev-list", "--max-count="+strconv.Itoa(farAncestor+1),
		"--end-of-options", revision+"^{commit}", "--")
	all := strings.Fields(text)
	for i, sha := range all {
		if isPowerOfTwo := i&(i-1) == 0; i < nearAncestors || isPowerOfTwo || i == len(all)-1 {
			commits = append(commits, sha)
		}
	}
	return commits
}
