package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/node/connector"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/peer"
)

const (
	// identityTimeout limits the request to the forge. It is shorter than the limit of identityCall, so that the caller
	// learns which of the two servers has not responded.
	identityTimeout  = 10 * time.Second
	maxConfirmedTags = 10_000
)

// identityCall runs checkIdentity on the leader, because a non-voter has no state.
var identityCall = peer.Call[identityRequest, *identityError]{Path: "/node/v1/repo-identity"}

// identityRequest names a repository. Tag and SHA are set if the caller has read only that tag.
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

	s := n.replica.State()
	requestCtx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	err := connector.New(n.forges, n.cfg.Intake.Lookup).CheckIdentity(requestCtx, s, r)

	replaced := err != nil
	_, _, connected := s.ConnectedForge(r.CloneURL)
	compared := connected && ctx.Err() == nil && !errors.Is(err, connector.ErrOutage)
	isNew := replaced != r.Replaced || origin.ComparisonDue(r, time.Now())
	if compared && isNew && s.Version() >= stateversion.SafeDefaults {
		observed := fsm.ObserveRepo{Name: r.Name, CloneURL: r.CloneURL, Replaced: &replaced}
		if _, err := n.proposer.Propose(ctx, fsm.Command{ObserveRepo: &observed}); err != nil {
			n.log.Warn("cannot record the comparison of the repository's ID", "repo", r.Name, "error", err)
		}
	}

	return err
}

// renewIdentities keeps the comparisons of IDs recent, for tolerateOutage. It runs on the leader until ctx is done.
func (n *node) renewIdentities(ctx context.Context) error {
	for pause := time.Minute; backoff.Sleep(ctx, pause); pause = time.Hour {
		s := n.replica.State()
		if s.Version() < stateversion.SafeDefaults {
			continue
		}

		for r := range s.Repos() {
			if ctx.Err() != nil || !origin.ComparisonDue(r, time.Now()) {
				continue
			}
			if err := n.checkIdentity(ctx, r.Name); err != nil {
				n.log.Warn("cannot confirm the repository's ID", "repo", r.Name, "error", err)
			}
		}
	}
	return nil
}

// tolerateOutage returns the error of checkIdentity, except that during an outage a recent response counts.
// That response is recorded only from stateversion.SafeDefaults.
func (n *node) tolerateOutage(repo string, err error) error {
	r, ok := n.repoOrRenamed(repo)
	if !ok || !errors.Is(err, connector.ErrOutage) || n.replica.State().Version() < stateversion.SafeDefaults {
		return err
	}
	if refusal := origin.CheckLastComparison(r, time.Now()); refusal != nil {
		return fmt.Errorf("%w; %w", refusal, err)
	}

	n.log.Warn("using the repository's last confirmed ID", "repo", r.Name, "error", err)
	return nil
}

// identityServer serves identityCall.
type identityServer struct {
	n *node
	// confirmed holds the tags that had their commit while the forge confirmed the repository. They need no further
	// request.
	confirmed *lru.Cache[identityRequest, struct{}]
}

func (n *node) newIdentityServer() identityServer {
	confirmed, _ := lru.New[identityRequest, struct{}](maxConfirmedTags) // fails only if the size is not positive
	return identityServer{n, confirmed}
}

func (s identityServer) serve(ctx context.Context, request identityRequest) (found *identityError, _ error) {
	if err := s.n.peers.RequireLeader(); err != nil {
		return nil, err
	}
	if _, ok := s.confirmed.Get(request); ok {
		return found, nil
	}

	err := s.n.checkIdentity(ctx, request.Repo)
	if err == nil && request.SHA != "" {
		s.confirmed.Add(request, struct{}{})
	}

	if err := s.n.tolerateOutage(request.Repo, err); err != nil {
		found = &identityError{Message: err.Error(), Replaced: errors.Is(err, origin.ErrReplaced)}
	}
	return found, nil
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
