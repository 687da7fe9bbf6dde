package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/internal/storage/logindex"
)

// embeddedPeers serves the peer routes that a Server had in release b1312b20, for a program that embeds one and does
// not set Deps.PeerRoutes. A node does not use it. New routes do not belong here.
type embeddedPeers struct{ *Server }

func (e embeddedPeers) register() {
	mux, deps := e.reg.peer, e.deps
	e.serveFiles(BundlePath("{digest}"), deps.Bundles, e.config.BundleLimit)
	e.serveFiles(BlobPath("{digest}"), deps.Blobs, e.config.BlobLimit)
	e.serveFiles(SealedPath("{digest}"), deps.Sealed, e.config.BlobLimit)
	mux.HandleFunc("GET "+HoldersPath("{kind}", "{digest}"), e.serveHolders)
	if deps.Giver != nil {
		handlePeer(e.reg, peer.Call[ReplicateRequest, peer.None]{Path: ReplicatePath}, e.give)
	}
	handlePeer(e.reg, peer.Call[fsm.RecordAudit, peer.None]{Path: AuditPath},
		func(ctx context.Context, event fsm.RecordAudit) (peer.None, error) {
			_, err := e.proposals.Propose(ctx, fsm.Command{RecordAudit: &event})
			return peer.None{}, err
		})
	logindex.Register(mux, func(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
		results, err := e.proposals.ProposeAll(ctx, commands)
		return results, e.responder.forPeer(err)
	})
	cacheindex.Leader{
		RequireLeader: e.requireLeader, State: deps.State.State,
		Propose: func(ctx context.Context, c fsm.Command) (fsm.Result, error) {
			result, err := e.proposals.Propose(ctx, c)
			return result, e.responder.forPeer(err)
		},
	}.Register(mux)
}

func (e embeddedPeers) requireLeader() error {
	if leader, _ := e.deps.Cluster.Leader(); leader.ID != e.deps.Cluster.Self() {
		return e.responder.forPeer(ErrNotLeader)
	}
	return nil
}

// serveFiles serves GET and PUT for the files of a store.
func (e embeddedPeers) serveFiles(path string, store Bundles, limit int64) {
	e.reg.peer.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
		f, size, err := store.Open(r.PathValue("digest"))
		if err != nil {
			e.responder.writeError(w, missingAsNotFound(err))
			return
		}
		defer func() { _ = f.Close() }()
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
		_, _ = io.Copy(w, f) // the receiver checks the digest
	})
	e.reg.peer.HandleFunc("PUT "+path, func(w http.ResponseWriter, r *http.Request) {
		if l := e.deps.Leaver; l != nil && slices.Contains([]LeavePhase{LeaveCopying, LeaveRemoving}, l.Progress().Phase) {
			problem(http.StatusConflict, CodeConflict, "this node is leaving the cluster; use another").write(w)
		} else if err := putChecked(r.Context(), store, r.PathValue("digest"), r.Body, limit); err != nil {
			e.responder.writeError(w, err)
		} else {
			w.WriteHeader(http.StatusNoContent)
		}
	})
}

// putChecked stores a file, and fails if it does not have the given digest.
func putChecked(ctx context.Context, store Bundles, digest string, body io.Reader, limit int64) error {
	stored, _, err := store.Put(ctx, body, limit)
	if err == nil && stored != digest {
		return problem(http.StatusUnprocessableEntity, CodeInvalid, "digest mismatch: the data has SHA-256 %s", stored)
	}
	return err
}

func missingAsNotFound(err error) error {
	if errors.Is(err, ErrNoBundle) || errors.Is(err, ErrNoBlob) {
		return problem(http.StatusNotFound, CodeNotFound, "%s", err)
	}
	return err
}

func (e embeddedPeers) give(ctx context.Context, r ReplicateRequest) (peer.None, error) {
	err := e.deps.Giver.Give(ctx, r.Kind, r.Digest, r.To)
	if err != nil && !errors.Is(err, ErrNoBlob) {
		err = problem(http.StatusServiceUnavailable, CodeNodeUnreachable, "%s", err)
	}
	return peer.None{}, missingAsNotFound(err)
}

func (e embeddedPeers) serveHolders(w http.ResponseWriter, r *http.Request) {
	for ref, b := range e.deps.State.State().Blobs() {
		if ref.Kind.Store() == fsm.BlobKind(r.PathValue("kind")).Store() && b.Digest == r.PathValue("digest") {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(b) // on a write error, the peer retries
			return
		}
	}
	e.responder.writeError(w, missingAsNotFound(ErrNoBlob))
}

// replicateBundle is the default of Deps.ReplicateBundle. It copies the bundle to this node and one other.
func (e embeddedPeers) replicateBundle(ctx context.Context, b fsm.Blob) ([]fsm.NodeID, error) {
	self, others := e.deps.Cluster.Self(), e.peers.rankedPeers(b.Digest)
	transfer := e.sendBundle
	f, _, err := e.deps.Bundles.Open(b.Digest)
	if err != nil {
		transfer = e.fetchBundle
	} else if err = f.Close(); err == nil && len(others) == 0 {
		return []fsm.NodeID{self}, nil
	} else if i := slices.IndexFunc(others, func(node fsm.NodeID) bool { return e.holds(ctx, node, b) }); i >= 0 {
		return []fsm.NodeID{self, others[i]}, nil
	}
	for _, node := range others {
		if err = transfer(ctx, node, b.Digest); err == nil {
			return []fsm.NodeID{self, node}, nil
		}
	}
	return nil, err
}

// holds reports whether a node is a recorded holder of a bundle, and still has it.
func (e embeddedPeers) holds(ctx context.Context, node fsm.NodeID, b fsm.Blob) bool {
	if !slices.Contains(b.Holders, node) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, e.peers.timeout)
	defer cancel()
	_, err := callPeer(ctx, e.peers, bundleSummaryCall, node, digestRequest{b.Digest})
	return err == nil
}

func (e embeddedPeers) sendBundle(ctx context.Context, to fsm.NodeID, digest string) error {
	f, _, err := e.deps.Bundles.Open(digest)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	body, err := e.requestBundle(ctx, http.MethodPut, to, digest, f)
	if err != nil {
		return err
	}
	return body.Close()
}

func (e embeddedPeers) fetchBundle(ctx context.Context, from fsm.NodeID, digest string) error {
	body, err := e.requestBundle(ctx, http.MethodGet, from, digest, nil)
	if err != nil {
		return err
	}
	return errors.Join(putChecked(ctx, e.deps.Bundles, digest, body, e.config.BundleLimit), body.Close())
}

// requestBundle sends a request for a bundle to a node, and returns the body of a successful response.
func (e embeddedPeers) requestBundle(
	ctx context.Context, method string, node fsm.NodeID, digest string, body io.Reader,
) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+string(node)+BundlePath(digest), body)
	if err != nil {
		return nil, err
	}
	resp, err := e.peers.roundTrip(node, req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNoContent {
		return nil, errors.Join(fmt.Errorf("node %s responded with %s", node, resp.Status), resp.Body.Close())
	}
	return resp.Body, nil
}
