package api

import (
	"context"
	"net/http"
)

// nodePrefix is the path prefix of the peer routes, which nodes call on each other. Only NodeHandler serves them.
const nodePrefix = "/node/v1"

// CopiesPath is the peer route that receives log replicas, by POST.
const CopiesPath = nodePrefix + "/copies"

// ACMEPath is the peer route of the ACME client's shared storage on the leader, by POST.
const ACMEPath = nodePrefix + "/acme"

// GitPath is the path prefix of the peer routes that send git objects, by POST. Deps.Git serves them.
const GitPath = nodePrefix + "/git/"

// ImagesPath is the path prefix of the peer routes that copy container images. Deps.Images serves them.
const ImagesPath = nodePrefix + "/images/"

// IndexPath is the peer route that returns the node's state index, in HeaderIndex.
const IndexPath = nodePrefix + "/index"

// peerHandler serves the node-to-node routes for blobs, caches, logs, tokens and the read barrier.
type peerHandler struct {
	*responder
	proposer *proposer
	cluster  Cluster
	state    State
	heads    func(ctx context.Context, cloneURL string) ([]RemoteHead, error)
	listRefs RefLister
	barrier  *readBarrier
	copies   http.Handler
	commits  http.Handler
	tokens   *tokenFinder
}

func (h *peerHandler) register(reg *registrar) {
	reg.peer.HandleFunc("GET "+IndexPath, h.barrier.serveIndex)
	reg.peer.Handle("POST "+CopiesPath, h.copies)
	reg.peer.Handle("POST "+CommitsPath, h.commits)
	reg.peer.HandleFunc("POST "+HeadsPath, h.serveHeads)
	reg.peer.HandleFunc("POST "+SealsPath, h.recordSeals)
	reg.peer.HandleFunc("POST "+AuditPath, h.recordAudit)
	reg.peer.HandleFunc("GET "+tokenPath("{digest}"), h.tokens.serveLookup)
	reg.peer.HandleFunc("POST "+CachePath, h.serveCaches)
	reg.peer.HandleFunc("POST "+ResultsPath, h.findResult)
}
