package node

import (
	"context"
	"io"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/internal/storage/logindex"
	"github.com/codepr/narwhal/internal/worker"
)

// addPeerRoutes lets each part register the routes that it serves to other nodes. Any node can become the leader, so
// a witness serves the leader's routes too.
func (n *node) addPeerRoutes() {
	mux := n.peerRoutes
	cacheindex.Leader{RequireLeader: n.peers.RequireLeader, State: n.replica.State, Propose: n.proposer.Propose}.Register(mux)
	n.storage.Register(mux)
	n.storage.RegisterLogRoutes(mux)
	logindex.Register(mux, n.proposer.ProposeAll)
	n.gateway.Register(mux)
	n.acmeLeader().Register(mux)
	mux.Handle(commitCall.Pattern(), n.newCommitHandler())
	mux.HandleFunc(worker.CredentialCall.Pattern(), n.serveCredential)
	mux.HandleFunc(worker.ActionsCall.Pattern(), n.serveActionsAPI)
	auditCall.Handle(mux, n.recordAudit)
	firstDeliveryCall.Handle(mux, n.recordFirstDelivery)
	identityCall.Handle(mux, n.newIdentityServer().serve)
	clockCall.Handle(mux, serveClock)
	usageCall.Handle(mux, n.serveUsage)
	previewCall.Handle(mux, n.servePreview)
	refsCall.Handle(mux, n.serveRefs)
	gitAccessCall.Handle(mux, n.serveGitAccess)
	if n.worker == nil {
		return
	}
	mux.Handle("POST "+gitPrefix, n.worker.Mirrors.PeerHandler(n.authorizeGit))
	n.mirroring.Register(mux)
	if docker, ok := n.worker.Docker(); ok {
		if images := docker.ImageHandler(imagesPrefix); images != nil {
			mux.Handle(imagesPrefix, images)
		}
	}
}

// imagesPrefix is the prefix of the routes of package imageshare.
const imagesPrefix = "/node/v1/images/"

// imagePeers implements imageshare.Peers. Its client must have no header timeout, because a node exports a whole image
// before it responds.
type imagePeers struct{ *peer.Client }

func (p imagePeers) Get(ctx context.Context, node fsm.NodeID, route string) (io.ReadCloser, error) {
	return p.Client.Get(ctx, node, imagesPrefix+route)
}
