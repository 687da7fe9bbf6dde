package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// addRoutes lists everything that a worker can request.
func (g *Gateway) addRoutes() {
	mux := g.routes
	// On the leader.
	tunnel.JoinCall.Handle(mux, g.join)
	tunnel.LeaveCall.Handle(mux, g.leave)
	tunnel.LoginCall.Handle(mux, g.lfsLogin)
	worker.CredentialCall.Handle(mux, g.credential)
	worker.ActionsCall.Handle(mux, g.actionsAPI)
	mux.HandleFunc("GET "+tunnel.StreamPath, g.serveStream)
	cacheindex.Leader{
		RequireLeader: g.Peers.RequireLeader, State: g.State, Propose: g.Propose, Authorize: g.authorizeIndex,
	}.Register(mux)
	// On any node.
	tunnel.LogCall.Handle(mux, g.appendLog)
	mux.HandleFunc("GET "+tunnel.FilesPath+"{kind}/{digest}", g.serveFile)
	mux.HandleFunc("PUT "+tunnel.FilesPath+string(fsm.BlobArchive)+"/{digest}", limitEach(maxUploads, g.receiveArchive))
	mux.HandleFunc("GET "+tunnel.GitPath, limitEach(maxFetches, g.serveGit))
	mux.HandleFunc("GET "+tunnel.CallbackPath+"{nonce}", g.serveCallback)
}

// Register adds the routes that other nodes call.
func (g *Gateway) Register(mux *http.ServeMux) {
	mux.HandleFunc(forwardPrefix+"/", g.serveForwarded)
	permitCall.Handle(mux, g.servePermit)
	endedLogsCall.Handle(mux, g.endedLogs)
	callbackCall.Handle(mux, g.requestCallback)
}

var (
	errNotLeader   = fmt.Errorf("%w: this node is not the leader", peer.ErrUnavailable)
	errCertificate = &peer.StatusError{
		Status: http.StatusServiceUnavailable, Code: tunnel.CodeCertificate, Detail: "the worker has no valid certificate",
	}
)

// admit returns the caller's rights in the leader's state.
func (g *Gateway) admit(ctx context.Context, caller tunnel.Caller) (permit.Worker, error) {
	if !g.Leading() {
		return permit.Worker{}, errNotLeader
	}
	if caller.Expired(time.Now()) {
		return permit.Worker{}, errCertificate
	}
	w, err := permit.Check(g.State(), caller.ID(), caller.Token)
	if errors.Is(err, permit.ErrNotJoined) {
		return w, errCertificate
	}
	return w, g.refusal(ctx, err)
}

// refusal converts an error of package permit for the worker. A revoked worker exits, so a leader that has been
// replaced, and lacks a new token, must not say that.
func (g *Gateway) refusal(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, permit.ErrDenied):
		return peer.Errorf(http.StatusForbidden, "%s", err)
	case !errors.Is(err, permit.ErrRevoked):
		return err
	case g.Cluster.VerifyLeader(ctx) != nil:
		return errNotLeader
	}
	return &peer.StatusError{Status: http.StatusForbidden, Code: tunnel.CodeRevoked, Detail: err.Error()}
}

// admitAttempt is admit for a request about one of the caller's current attempts.
func (g *Gateway) admitAttempt(ctx context.Context, ref fsm.AttemptRef) (permit.Worker, error) {
	w, err := g.admit(ctx, callerOf(ctx))
	if err == nil {
		err = g.refusal(ctx, w.Runs(ref))
	}
	return w, err
}

func (g *Gateway) credential(ctx context.Context, c worker.CredentialRequest) (credential.Response, error) {
	w, err := g.admitAttempt(ctx, c.Ref)
	if err != nil {
		return credential.Response{}, err
	}
	return g.Credential(ctx, w.ID, c)
}

func (g *Gateway) authorizeIndex(ctx context.Context, call cacheindex.Access) error {
	w, err := g.admit(ctx, callerOf(ctx))
	if err != nil {
		return err
	}
	return g.refusal(ctx, w.Index(call, g.receipts(w.ID)))
}

// permitCall asks the leader whether a node may serve a worker's request.
var permitCall = peer.Call[permitRequest, permitResponse]{Path: "/node/v1/workers/permit"}

// permitRequest has Caller, and one other field or else none for an upload.
type permitRequest struct {
	Caller   tunnel.Caller   `json:"caller"`
	Log      *fsm.AttemptRef `json:"log,omitempty"`
	File     *fileName       `json:"file,omitempty"`
	CloneURL string          `json:"clone_url,omitempty"`
}

type fileName struct {
	Kind   fsm.BlobKind `json:"kind"`
	Digest string       `json:"digest"`
	Ticket fsm.NodeID   `json:"ticket,omitempty"`
}

type permitResponse struct {
	File      fsm.Blob          `json:"file,omitzero"`
	Checkouts []permit.Checkout `json:"checkouts,omitempty"`
}

// askLeader makes a permitCall for the worker that sent the current request.
func (g *Gateway) askLeader(ctx context.Context, request permitRequest) (permitResponse, error) {
	request.Caller = callerOf(ctx)
	response, err := permitCall.OnLeader(ctx, g.Peers, request)
	if errors.Is(err, peer.ErrNoResponse) {
		err = fmt.Errorf("%w: %w", peer.ErrUnavailable, err)
	}
	return response, err
}

func (g *Gateway) servePermit(ctx context.Context, request permitRequest) (response permitResponse, err error) {
	w, err := g.admit(ctx, request.Caller)
	switch {
	case err != nil:
		return response, err
	case request.Log != nil:
		err = w.Log(*request.Log)
	case request.File != nil:
		response.File, err = g.readableFile(w, request.File)
	case request.CloneURL != "":
		response.Checkouts, err = w.Checkouts(request.CloneURL)
	default:
		err = w.Upload()
	}
	return response, g.refusal(ctx, err)
}
