package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
	"github.com/codepr/narwhal/internal/peer"
)

// refsCall lists the branches and tags of a remote, on a node that has git.
var refsCall = peer.Call[api.HeadsRequest, api.RemoteRefs]{Path: "/node/v1/heads"}

// peerListingTimeout limits the wait for other nodes after this one has failed to list a remote.
const peerListingTimeout = 10 * time.Second

func (n *node) serveRefs(ctx context.Context, request api.HeadsRequest) (api.RemoteRefs, error) {
	if n.worker == nil {
		return nil, peer.Errorf(http.StatusNotFound, "git is unavailable because this node runs no jobs")
	}
	refs, err := n.listRemoteHere(ctx, request)
	if err != nil {
		return nil, peer.Errorf(http.StatusBadGateway, "%s", err)
	}
	return refs, nil
}

// listRemote is the node's api.RefLister. A witness has no git, so it asks another node. So does a node whose own
// git or network may be at fault.
func (n *node) listRemote(ctx context.Context, request api.HeadsRequest) (api.RemoteRefs, error) {
	if n.worker == nil {
		return n.listRemoteOnPeer(ctx, request, n.peers.Ranked(request.CloneURL))
	}

	refs, err := n.listRemoteHere(ctx, request)
	var refusal interface{ Permanent() bool }
	if err == nil || errors.As(err, &refusal) || ctx.Err() != nil {
		return refs, err
	}

	ctx, cancel := context.WithTimeout(ctx, peerListingTimeout)
	defer cancel()

	others := n.peers.Ranked(request.CloneURL)
	if refs, peerErr := n.listRemoteOnPeer(ctx, request, others[:min(len(others), 2)]); peerErr == nil {
		return refs, nil
	}
	return refs, err
}

func (n *node) listRemoteHere(ctx context.Context, request api.HeadsRequest) (api.RemoteRefs, error) {
	ctx, err := n.withGitPolicy(ctx, request.Repo)
	if err != nil {
		return nil, err
	}
	ctx = n.worker.WithAccess(ctx, fsm.Commit{CloneURL: request.CloneURL}, request.Access)
	found, err := n.worker.Mirrors.Heads(ctx, request.CloneURL)
	defaultRef := ""
	if len(found) > 0 && !request.SkipDefault {
		defaultRef, err = n.worker.Mirrors.DefaultRef(ctx, request.CloneURL)
	}
	refs := make(api.RemoteRefs, len(found))
	for i, ref := range found {
		refs[i] = api.RemoteHead{Ref: ref.Ref, SHA: ref.SHA, Default: ref.Ref == defaultRef}
	}
	return refs, err
}

// listRemoteOnPeer tries the other nodes until one succeeds.
func (n *node) listRemoteOnPeer(ctx context.Context, request api.HeadsRequest, nodes []fsm.NodeID) (api.RemoteRefs, error) {
	errs := []error{errors.New("no node that runs jobs could list the remote's refs")}
	for _, id := range nodes {
		refs, err := refsCall.On(ctx, n.peers, id, request)
		if err == nil {
			return refs, nil
		}
		errs = append(errs, fmt.Errorf("node %s: %w", id, err))
	}
	return nil, errors.Join(errs...)
}

// refsRequest returns a request with the credentials of the repository that has this URL, if there is one.
func (n *node) refsRequest(cloneURL string) api.HeadsRequest {
	request, s := api.HeadsRequest{CloneURL: cloneURL}, n.replica.State()
	for r := range s.Repos() {
		if r.CloneURL == cloneURL && request.Access == nil {
			request.Repo, request.Access = r.Name, s.CloneAccess(r.Name, cloneURL)
		}
	}
	return request
}

// listRefs lists the branches and tags at a repository's URL.
func (n *node) listRefs(ctx context.Context, cloneURL string) ([]heads.Head, error) {
	request := n.refsRequest(cloneURL)
	request.SkipDefault = true
	refs, err := n.listRemote(ctx, request)
	plain := make([]heads.Head, len(refs))
	for i, ref := range refs {
		plain[i] = heads.Head{Ref: ref.Ref, SHA: ref.SHA}
	}
	return plain, err
}

// readDefaultBranch returns the branch that HEAD points to at a repository's URL.
func (n *node) readDefaultBranch(ctx context.Context, cloneURL string) (string, error) {
	refs, err := n.listRemote(ctx, n.refsRequest(cloneURL))
	return refs.DefaultBranch(), err
}
