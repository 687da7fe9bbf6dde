package storage

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/peer"
)

// The calls between nodes. Each store also has a route for GET and PUT; see kinds.
var (
	// giveCall makes a node copy one of its files to another holder. It returns when the copy is complete.
	giveCall = peer.Call[giveRequest, peer.None]{Path: "/node/v1/give", Timeout: 30 * time.Minute}
	// heldCall returns those of the requested digests that a node has.
	heldCall = peer.Call[heldRequest, []string]{Path: "/node/v1/held", Timeout: time.Minute}
	// replicasCall returns the attempts of other nodes of whose logs a node has a replica.
	replicasCall = peer.Call[peer.None, []fsm.AttemptRef]{Path: "/node/v1/log-replicas"}
	// manifestCall returns the digests of the history segments in the leader's state.
	manifestCall = peer.Call[struct{}, []string]{Path: "/node/v1/manifest"}
)

// holdersRoute, followed by KIND/DIGEST, returns the fsm.Blob that a node's state has for a file.
const holdersRoute = "/node/v1/holders/"

// maxHeldDigests is the number of digests that fit in one heldRequest.
const maxHeldDigests = 4096

type giveRequest struct {
	Kind   fsm.BlobKind `json:"kind"`
	Digest string       `json:"digest"`
	To     fsm.NodeID   `json:"to"`
}

type heldRequest struct {
	Kind    fsm.BlobKind `json:"kind"`
	Digests []string     `json:"digests"`
}

var errLeaving = peer.Errorf(http.StatusConflict, "the node is leaving the cluster")

// Register adds the routes that other nodes call.
func (s *Storage) Register(mux *http.ServeMux) {
	for kind, store := range s.stores() {
		mux.HandleFunc("GET "+kinds[kind].route+"{digest}", store.serveFile)
		mux.HandleFunc("PUT "+kinds[kind].route+"{digest}", func(w http.ResponseWriter, r *http.Request) {
			if err := s.receive(r.Context(), store, r.PathValue("digest"), r.Body); err != nil {
				peer.WriteError(w, err)
				return
			}
			w.WriteHeader(http.StatusNoContent)
		})
	}
	mux.HandleFunc("GET "+holdersRoute+"{kind}/{digest}", s.serveHolders)
	giveCall.Handle(mux, s.give)
	heldCall.Handle(mux, s.held)
	replicasCall.Handle(mux, s.listReplicas)
	manifestCall.Handle(mux, s.manifest)
	unneededCall.Handle(mux, s.serveUnneeded)
	inventoryCall.Handle(mux, s.inventory)
	verifyCall.Handle(mux, s.verifyFiles)
	movedCall.Handle(mux, s.recordMoved)
}

// forPeer makes the error for a missing file match peer.ErrNotFound.
func forPeer(err error) error {
	if errors.Is(err, blob.ErrNotFound) || errors.Is(err, blob.ErrGone) {
		return errmark.With(err, peer.ErrNotFound)
	}
	return err
}

func (s Store) serveFile(w http.ResponseWriter, r *http.Request) {
	f, size, err := s.Open(r.PathValue("digest"))
	if err != nil {
		peer.WriteError(w, forPeer(err))
		return
	}
	defer func() { _ = f.Close() }()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	_, _ = io.Copy(w, f) // the receiver checks the digest
}

// receive stores a file that another node sends.
func (s *Storage) receive(ctx context.Context, store Store, digest string, body io.Reader) error {
	if s.closed.Load() {
		return errLeaving
	}
	switch stored, _, err := store.Put(ctx, body, kinds[store.kind].limit); {
	case err != nil:
		return err
	case stored != digest:
		return peer.Errorf(http.StatusUnprocessableEntity, "digest mismatch: the uploaded data has SHA-256 %s", stored)
	case s.closed.Load(): // the handoff may have listed the files without this one
		return errLeaving
	}
	return nil
}

func (s *Storage) give(ctx context.Context, r giveRequest) (peer.None, error) {
	err := s.resend(ctx, r.Kind, r.Digest, r.To)
	if err != nil && !errors.Is(err, blob.ErrNotFound) { // the destination's status must not pass for this node's
		err = peer.Errorf(http.StatusServiceUnavailable, "%s", err)
	}
	return peer.None{}, forPeer(err)
}

func (s *Storage) held(_ context.Context, r heldRequest) ([]string, error) {
	store, ok := s.stores()[r.Kind.Store()]
	return slices.DeleteFunc(r.Digests, func(digest string) bool { return !ok || !store.Has(digest) }), nil
}

func (s *Storage) manifest(ctx context.Context, _ struct{}) ([]string, error) {
	if err := s.deps.Cluster.VerifyLeader(ctx); err != nil {
		return nil, errmark.With(err, peer.ErrUnavailable)
	}
	digests := []string{}
	for _, segment := range s.deps.State().Manifest().Segments {
		digests = append(digests, segment.Digest)
	}
	return digests, nil
}

// LeaderSegments returns the digests of the history segments in the leader's state.
func (s *Storage) LeaderSegments(ctx context.Context) ([]string, error) {
	return manifestCall.OnLeader(ctx, s.deps.Peers, struct{}{})
}

func (s *Storage) serveHolders(w http.ResponseWriter, r *http.Request) {
	b, ok := findBlob(s.deps.State(), fsm.BlobKind(r.PathValue("kind")).Store(), r.PathValue("digest"))
	if !ok {
		peer.WriteError(w, peer.ErrNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(b) // on a write error, the peer retries
}

// recordedHolders asks the leader where a file is stored. It returns peer.ErrNotFound if the state does not refer to it.
func (s *Storage) recordedHolders(ctx context.Context, store fsm.BlobKind, digest string) (b fsm.Blob, err error) {
	leader, _, ok := s.deps.Cluster.Leader()
	if !ok {
		return b, errors.New("the cluster has no leader")
	}
	body, err := s.deps.Peers.Get(ctx, fsm.NodeID(leader.ID), holdersRoute+string(store)+"/"+digest)
	if err != nil {
		return b, err
	}
	err = json.NewDecoder(body).Decode(&b)
	return b, errors.Join(err, body.Close())
}

// findBlob returns a state's first reference to a file. If there is none, the result has only the digest.
func findBlob(state *fsm.State, store fsm.BlobKind, digest string) (_ fsm.Blob, found bool) {
	for ref, b := range state.Blobs() {
		if ref.Kind.Store() == store && b.Digest == digest {
			return b, true
		}
	}
	return fsm.Blob{Digest: digest}, false
}
