package node

// This file issues the short-lived credentials of running attempts. Only the leader does that, because it alone knows
// that an attempt has not been superseded.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/jobtoken"
	"github.com/codepr/narwhal/internal/identity"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker"
)

func (n *node) serveCredential(w http.ResponseWriter, r *http.Request) {
	worker.CredentialCall.Serve(w, r, func(ctx context.Context, c worker.CredentialRequest) (credential.Response, error) {
		return n.attemptCredential(ctx, api.PeerID(r), c)
	})
}

// attemptCredential issues a credential if the attempt is a current one of the node or worker that asks.
func (n *node) attemptCredential(ctx context.Context, from fsm.NodeID, c worker.CredentialRequest) (credential.Response, error) {
	s, j, err := n.runningJob(from, c.Ref)
	if err != nil {
		return credential.Response{}, err
	}
	b, _ := s.Build(j.ID.Build)
	response, err := n.issueCredential(ctx, s, b, j, c.Request)
	if errors.Is(err, identity.ErrNoKeys) || errors.Is(err, jobtoken.ErrNotStored) {
		err = fmt.Errorf("%w: %w", peer.ErrUnavailable, err)
	}
	return response, err
}

// runningJob returns the leader's state, and the job of a current attempt of a node or worker.
func (n *node) runningJob(from fsm.NodeID, ref fsm.AttemptRef) (*fsm.State, *fsm.Job, error) {
	if !n.leading() {
		return nil, nil, fmt.Errorf("%w: this node is not the leader", peer.ErrUnavailable)
	}

	s := n.replica.State()
	j, ok := s.Job(ref.Job)
	if !ok || !runsOn(j, ref, from) {
		return nil, nil, peer.Errorf(http.StatusForbidden, "attempt %s has ended or was superseded", ref)
	}
	return s, j, nil
}

// runsOn reports whether ref is the current attempt of a job with steps, and is placed on the node.
func runsOn(j *fsm.Job, ref fsm.AttemptRef, node fsm.NodeID) bool {
	a, ok := j.Current()
	return ok && j.Kind == fsm.KindRun && j.Status.Placed() && j.Ref(a) == ref && a.Node == node
}

// issueCredential responds to a request of a job's current attempt.
func (n *node) issueCredential(
	ctx context.Context, s *fsm.State, b *fsm.Build, j *fsm.Job, request credential.Request,
) (credential.Response, error) {
	issuer := identity.Issuer{Open: n.secrets.Open}
	switch request.Kind {
	case credential.IDToken:
		return issuer.Token(s, b, j, request.Token)
	case credential.ForgeToken:
		return n.jobTokens().Issue(ctx, s, b, j)
	case credential.VaultSecrets:
		return issuer.VaultSecrets(ctx, s, b, j)
	}
	return credential.Response{}, peer.Errorf(http.StatusBadRequest, "unknown kind of credential %.40q", request.Kind)
}

func (n *node) createIssuerKeys(ctx context.Context) error {
	return identity.CreateKeys(ctx, n.secrets, n.replica.Watch, n.proposer.Propose)
}

func (n *node) jobTokens() *jobtoken.Issuer {
	return &jobtoken.Issuer{
		Forges: n.forges, Watch: n.replica.Watch, Propose: n.proposer.Propose, Seal: n.secrets.Seal, Open: n.secrets.Open,
		RetryDelay: time.Second, Log: n.log.With("part", "job tokens"),
	}
}
