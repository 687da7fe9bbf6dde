package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
)

// nodePrefix is the path prefix of the peer routes, which nodes call on each other. Only NodeHandler serves them.
const nodePrefix = "/node/v1"

// BlobPath returns the peer route of a blob, for GET and PUT.
func BlobPath(digest string) string { return nodePrefix + "/blobs/" + digest }

// CopiesPath is the peer route that receives log replicas, by POST.
const CopiesPath = nodePrefix + "/copies"

// SealedPath returns the peer route of a sealed log, for GET and PUT.
func SealedPath(digest string) string { return nodePrefix + "/sealed/" + digest }

// BundlePath returns the peer route of a bundle, for GET and PUT.
func BundlePath(digest string) string { return nodePrefix + "/bundles/" + digest }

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
	proposer   *proposer
	cluster    Cluster
	state      State
	replicator BlobReplicator
	heads      func(ctx context.Context, cloneURL string) ([]RemoteHead, error)
	listRefs   RefLister
	barrier    *readBarrier
	blobs      Blobs
	sealed     SealedLogs
	copies     http.Handler
	commits    http.Handler
	tokens     *tokenFinder
	bundles    Bundles
	leaver     Leaver // may be nil

	bundleLimit int64
	blobLimit   int64
}

func (h *peerHandler) register(reg *registrar) {
	reg.peer.HandleFunc("GET "+IndexPath, h.barrier.serveIndex)
	reg.peer.HandleFunc("GET "+nodePrefix+"/bundles/{digest}", h.sendBundle)
	reg.peer.HandleFunc("PUT "+nodePrefix+"/bundles/{digest}", h.receiveBundle)
	reg.peer.HandleFunc("GET "+BlobPath("{digest}"), h.sendBlob(h.blobs))
	reg.peer.HandleFunc("PUT "+BlobPath("{digest}"), h.receiveBlob(h.blobs))
	reg.peer.HandleFunc("GET "+SealedPath("{digest}"), h.sendBlob(h.sealed))
	reg.peer.HandleFunc("PUT "+SealedPath("{digest}"), h.receiveBlob(h.sealed))
	reg.peer.Handle("POST "+CopiesPath, h.copies)
	reg.peer.Handle("POST "+CommitsPath, h.commits)
	reg.peer.HandleFunc("POST "+HeadsPath, h.serveHeads)
	reg.peer.HandleFunc("POST "+SealsPath, h.recordSeals)
	reg.peer.HandleFunc("POST "+AuditPath, h.recordAudit)
	reg.peer.HandleFunc("POST "+ReplicatePath, h.replicateBlob)
	reg.peer.HandleFunc("GET "+HoldersPath("{kind}", "{digest}"), h.blobHolders)
	reg.peer.HandleFunc("GET "+tokenPath("{digest}"), h.tokens.serveLookup)
	reg.peer.HandleFunc("POST "+CachePath, h.serveCaches)
	reg.peer.HandleFunc("POST "+ResultsPath, h.findResult)
}

func (h *peerHandler) sendBundle(w http.ResponseWriter, r *http.Request) {
	f, size, err := h.bundles.Open(r.PathValue("digest"))
	h.sendStored(w, f, size, err)
}

func (h *peerHandler) receiveBundle(w http.ResponseWriter, r *http.Request) {
	digest, _, err := h.bundles.Put(r.Context(), r.Body, h.bundleLimit)
	h.confirmStored(w, r, digest, err)
}

func (h *peerHandler) sendBlob(from Blobs) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		f, size, err := from.Open(r.PathValue("digest"))
		h.sendStored(w, f, size, err)
	}
}

func (h *peerHandler) receiveBlob(to Blobs) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// The leaving node may have listed its files already, and would take this copy with it.
		if h.leaver != nil && slices.Contains([]LeavePhase{LeaveCopying, LeaveRemoving}, h.leaver.Progress().Phase) {
			problem(http.StatusConflict, CodeConflict, "this node is leaving the cluster; use another").write(w)
			return
		}
		digest, _, err := to.Put(r.Context(), r.Body, h.blobLimit)
		h.confirmStored(w, r, digest, err)
	}
}

// sendStored responds with the result of a store's Open method.
func (h *peerHandler) sendStored(w http.ResponseWriter, f io.ReadCloser, size int64, err error) {
	if errors.Is(err, ErrNoBundle) || errors.Is(err, ErrNoBlob) {
		problem(http.StatusNotFound, CodeNotFound, "%s", err).write(w)
		return
	}
	if err != nil {
		h.writeError(w, err)
		return
	}
	defer func() { _ = f.Close() }()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	if _, err := io.Copy(w, f); err != nil {
		h.log.Debug("sending blob to peer failed", "err", err)
	}
}

// confirmStored responds to an upload, and checks that the stored digest matches the path.
func (h *peerHandler) confirmStored(w http.ResponseWriter, r *http.Request, digest string, err error) {
	switch {
	case err != nil:
		h.writeError(w, err)
	case digest != r.PathValue("digest"):
		problem(http.StatusUnprocessableEntity, CodeInvalid,
			"digest mismatch: the uploaded data has SHA-256 %s", digest).write(w)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}
