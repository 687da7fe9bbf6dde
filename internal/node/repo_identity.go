package node

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node/connector"
	"github.com/codepr/narwhal/internal/peer"
)

// identityCall runs checkIdentity for the named repository on the leader, because a non-voter has no state.
var identityCall = peer.Call[string, *identityError]{Path: "/node/v1/repo-identity"}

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
	return connector.New(n.forges, n.cfg.Intake.Lookup).CheckIdentity(ctx, n.replica.State(), r)
}

func (n *node) serveIdentity(ctx context.Context, repo string) (found *identityError, _ error) {
	if err := n.peers.RequireLeader(); err != nil {
		return nil, err
	}
	if err := n.checkIdentity(ctx, repo); err != nil {
		found = &identityError{Message: err.Error(), Replaced: errors.Is(err, connector.ErrReplaced)}
	}
	return found, nil
}

// checkIdentityOnLeader implements worker.Deps.CheckIdentity.
func (n *node) checkIdentityOnLeader(ctx context.Context, repo string) error {
	found, err := identityCall.OnLeader(ctx, n.peers, repo)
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
