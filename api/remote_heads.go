package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// HeadsPath is the peer route that lists the branches and tags of a remote. The leader uses it if it cannot run git
// itself. It accepts a POST with a HeadsRequest and returns a list of RemoteHead.
const HeadsPath = nodePrefix + "/heads"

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

func (h *peerHandler) serveHeads(w http.ResponseWriter, r *http.Request) {
	var req HeadsRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&req); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	if h.heads == nil {
		problem(http.StatusNotFound, CodeNotFound, "git is unavailable because this node runs no jobs").write(w)
		return
	}
	list := h.listRefs
	if list == nil {
		list = func(ctx context.Context, req HeadsRequest) (RemoteRefs, error) { return h.heads(ctx, req.CloneURL) }
	}
	heads, err := list(r.Context(), req)
	if err != nil {
		problem(http.StatusBadGateway, CodeNodeUnreachable, "%s", err).write(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(heads) // on a write error, the peer retries
}
