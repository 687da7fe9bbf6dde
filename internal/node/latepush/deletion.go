package latepush

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/heads"
)

// BranchExists reports whether the remote still has a branch that the state knows. Gitea's webhook for a deletion names no
// commit, so only the remote shows that it is a redelivery. It returns false if the remote does not respond.
func (d Detector) BranchExists(ctx context.Context, repo, branch string) bool {
	s := d.State()
	ref := "refs/heads/" + branch
	r, ok := s.Repo(repo)
	if !ok {
		return false
	}

	for h := range s.Heads(repo) {
		if h.Ref != ref {
			continue
		}

		ctx, cancel := context.WithTimeout(ctx, listRefsTimeout)
		found, err := d.Look(ctx, r.CloneURL)
		cancel()
		return err == nil && slices.ContainsFunc(found, func(h heads.Head) bool { return h.Ref == ref })
	}
	return false
}
