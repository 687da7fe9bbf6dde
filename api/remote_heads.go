package api

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// HeadsRequest identifies a remote.
type HeadsRequest struct {
	CloneURL string `json:"clone_url"`
	// Repo is the repository whose settings apply. If it is empty, those of the cluster do.
	Repo string `json:"repo,omitempty"`
	// Access holds the repository's credentials, if it has any.
	Access *fsm.CloneAccess `json:"access,omitempty"`
	// SkipDefault saves a request to the remote. No RemoteHead in the result is marked as the default.
	SkipDefault bool `json:"skip_default,omitempty"`
}

// RemoteHead is a branch or tag of a remote, and the commit that it points to.
type RemoteHead struct {
	Ref string `json:"ref"`
	SHA string `json:"sha"`
	// Default is true for the branch that the remote's HEAD points to.
	Default bool `json:"default,omitempty"`
}

// RemoteRefs lists the branches and tags of a remote.
type RemoteRefs []RemoteHead

// DefaultBranch returns the name of the branch that the remote's HEAD points to, or "" if there is none.
func (refs RemoteRefs) DefaultBranch() string {
	for _, ref := range refs {
		if ref.Default {
			return strings.TrimPrefix(ref.Ref, "refs/heads/")
		}
	}
	return ""
}

// RefLister lists the branches and tags of a remote. It works on every node: one without git asks another.
type RefLister func(ctx context.Context, request HeadsRequest) (RemoteRefs, error)

// OfRepo lists the refs at a repository's recorded clone URL, with the repository's credentials.
func (l RefLister) OfRepo(ctx context.Context, s *fsm.State, r *fsm.Repo) (RemoteRefs, error) {
	if r.CloneURL == "" {
		return nil, fmt.Errorf("repository %s has no clone URL; set one with `narwhal repo set --clone-url`", r.Name)
	}
	return l.list(ctx, HeadsRequest{CloneURL: r.CloneURL, Repo: r.Name, Access: s.CloneAccess(r.Name, r.CloneURL)})
}

func (l RefLister) list(ctx context.Context, request HeadsRequest) (RemoteRefs, error) {
	if l == nil {
		return nil, errors.New("this node cannot read git remotes")
	}
	return l(ctx, request)
}
