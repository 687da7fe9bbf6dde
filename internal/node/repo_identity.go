package node

import (
	"context"
	"errors"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node/connector"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/peer"
)

const (
	// identityTimeout limits the request to the forge. It is shorter than the limit of identityCall, so that the caller
	// learns which of the two servers has not responded.
	identityTimeout  = 10 * time.Second
	maxConfirmedRefs = 10_000
)

// identityCall runs checkIdentity on the leader, because a non-voter has no state.
var identityCall = peer.Call[identityRequest, *identityError]{Path: "/node/v1/repo-identity"}

// identityRequest names a repository. Tag and SHA are set if the caller has read only that tag or full ref.
type identityRequest struct {
	Repo string `json:"repo"`
	Tag  string `json:"tag,omitempty"`
	SHA  string `json:"sha,omitempty"`
}

// identityError is an error of checkIdentity, as it is sent between nodes.
type identityError struct {
	Message  string `json:"message"`
	Replaced bool   `json:"replaced,omitempty"` // false if the forge could not be asked
}

func (e *identityError) Error() string { return e.Message }

// Permanent tells a plan job whether a retry would also fail.
func (e *identityError) Permanent() bool { return e.Replaced }

// checkIdentity returns an error if another repository may have taken over the clone URL of repo at its forge.
func (n *node) checkIdentity(ctx context.Context, repo string) error {
	r, ok := n.repoOrRenamed(repo)
	if !ok {
		return nil
	}

	if err := n.mover().CheckIdentity(ctx, r); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	return connector.New(n.forges, n.cfg.Intake.Lookup).CheckIdentity(ctx, n.replica.State(), r)
}

// identityServer serves identityCall.
type identityServer struct {
	n *node
	// confirmed holds the refs that had their commit while the forge confirmed the repository. They need no further
	// request.
	confirmed *lru.Cache[identityRequest, struct{}]
}

func (n *node) newIdentityServer() identityServer {
	confirmed, _ := lru.New[identityRequest, struct{}](maxConfirmedRefs) // fails only if the size is not positive
	return identityServer{n, confirmed}
}

func (s identityServer) serve(ctx context.Context, request identityRequest) (found *identityError, _ error) {
	if err := s.n.peers.RequireLeader(); err != nil {
		return nil, err
	}
	r, known := s.n.repoOrRenamed(request.Repo)
	if _, ok := s.confirmed.Get(request); !known || ok && !r.Replaced {
		return found, nil
	}

	err := s.n.checkIdentity(ctx, r.Name)
	switch {
	case err == nil && request.SHA != "":
		s.confirmed.Add(request, struct{}{})
	case err == nil:
	case errors.Is(err, connector.ErrOutage) && s.knowsCommit(r, request):
	default:
		found = &identityError{Message: err.Error(), Replaced: errors.Is(err, origin.ErrReplaced)}
	}
	return found, nil
}

// knowsCommit reports whether the commit of a request needs no confirmation. An include names its tag without a prefix.
func (s identityServer) knowsCommit(r *fsm.Repo, request identityRequest) bool {
	state := s.n.replica.State()
	return origin.KnowsCommit(state, r.Name, request.Tag, request.SHA) ||
		origin.KnowsCommit(state, r.Name, "refs/tags/"+request.Tag, request.SHA)
}

// checkIdentityOnLeader implements worker.Deps.CheckIdentity.
func (n *node) checkIdentityOnLeader(ctx context.Context, repo, tag, sha string) error {
	found, err := identityCall.OnLeader(ctx, n.peers, identityRequest{Repo: repo, Tag: tag, SHA: sha})
	if found != nil {
		return found
	}
	if peer.IsUnknownRoute(err) {
		return nil // the leader is of an earlier release
	}
	return err
}

// repoOrRenamed finds a repository by its current or a former name.
func (n *node) repoOrRenamed(name string) (*fsm.Repo, bool) {
	s := n.replica.State()
	if r, ok := s.Repo(name); ok {
		return r, true
	}
	return s.RenamedRepo(name)
}
