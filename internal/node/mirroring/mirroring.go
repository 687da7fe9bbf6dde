// Package mirroring prepares a repository's mirror before its first build. It clones the repository when it is added,
// and creates the base of its first `narwhal push`. The leader selects the node, and uses the same one for both.
//
// Invariant: all of this is an optimization. After any failure, a build fetches for itself, and a push uploads its whole
// history.
//
// Start reading at [Service.Start] and [Service.Base], which run on the leader. local.go has the selected node's side.
package mirroring

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

const (
	startTimeout = 3 * time.Second
	// maxNodes limits the nodes that are tried, and those that the selected one may copy a mirror from.
	maxNodes = 4
)

var (
	startCall = peer.Call[request, peer.None]{Path: "/node/v1/mirrors/start"}
	baseCall  = peer.Call[request, *fsm.Blob]{Path: "/node/v1/mirrors/base"}
)

// request describes a repository to a node, which may not have the replicated state.
type request struct {
	Repo     string           `json:"repo"`
	RepoID   fsm.RepoID       `json:"repo_id"`
	CloneURL string           `json:"clone_url"`
	Access   *fsm.CloneAccess `json:"access,omitempty"`
	Peers    []fsm.NodeID     `json:"peers,omitempty"` // they may have a mirror
	// Commits has one commit of the remote to start a mirror, or the candidates for a base.
	Commits []string `json:"commits"`
	Limit   int64    `json:"limit,omitempty"` // of a base, in bytes
}

// Deps connects a Service to its node.
type Deps struct {
	State func() *fsm.State
	Peers *peer.Client
	// MayRun reports whether a node may run the jobs of a repository.
	MayRun func(s *fsm.State, node fsm.NodeID, repo string) bool
	// Announce tells the scheduler that a node is getting a repository's mirror.
	Announce func(repo string, node fsm.NodeID)

	// Mirrors is nil on a witness, which uses none of the fields below.
	Mirrors *checkout.Mirrors
	// WithAccess returns a context with which Mirrors uses a repository's settings and credentials.
	WithAccess func(ctx context.Context, c fsm.Commit, access *fsm.CloneAccess) (context.Context, error)
	DiskFull   func(ctx context.Context) bool
	PutBundle  func(ctx context.Context, r io.Reader, limit int64) (digest string, size int64, err error)
}

// Service is a node's part in preparing mirrors.
type Service struct {
	Deps
	log   *slog.Logger
	queue chan request // the mirrors to clone
}

// New returns a service. A node with mirrors must call Register and Run.
func New(deps Deps, log *slog.Logger) *Service {
	return &Service{Deps: deps, log: log, queue: make(chan request, maxQueued)}
}

// Start has a node clone a repository in the background. sha is the head of one of its branches.
func (s *Service) Start(ctx context.Context, repo, sha string) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	_, node, err := onFirstNode(ctx, s, startCall, s.serveStart, request{Repo: repo, Commits: []string{sha}})
	if err != nil {
		s.log.Info("the mirror was not started; the first build will fetch", "repo", repo, "error", err)
		return
	}
	s.Announce(repo, node)
}

// Base has a node store a bundle of at most limit bytes; see checkout.Mirrors.BundleBase. It returns nil if the remote
// has none of the commits.
func (s *Service) Base(ctx context.Context, repo string, commits []string, limit int64) (*fsm.Blob, error) {
	base, _, err := onFirstNode(ctx, s, baseCall, s.serveBase, request{Repo: repo, Commits: commits, Limit: limit})
	return base, err
}

// onFirstNode completes r and makes the call on the repository's nodes in turn. It passes over a node that is unreachable,
// has a full disk or is of an earlier release. local serves the call on this node.
func onFirstNode[Response any](ctx context.Context, s *Service, call peer.Call[request, Response],
	local func(context.Context, request) (Response, error), r request) (response Response, node fsm.NodeID, err error) {
	state := s.State()
	repo, ok := state.Repo(r.Repo)
	if !ok {
		return response, "", fsm.ErrUnknownRepo
	}
	r.RepoID, r.CloneURL, r.Access = repo.ID, repo.CloneURL, state.CloneAccess(repo.Name, repo.CloneURL)
	nodes, errs := s.nodesFor(state, repo), []error{errors.New("no node is available")}
	for i, node := range nodes {
		r.Peers = slices.Concat(nodes[:i], nodes[i+1:])
		if node == s.Peers.Self() {
			response, err = local(ctx, r)
		} else {
			response, err = call.On(ctx, s.Peers, node, r)
		}
		if e, ok := errors.AsType[*peer.StatusError](err); err == nil || ok && e.Status == http.StatusBadGateway {
			return response, node, err
		}
		errs = append(errs, fmt.Errorf("node %s: %w", node, err))
	}
	return response, "", errors.Join(errs...)
}

// nodesFor returns the available nodes that accept a repository's jobs, in an order that spreads repositories across them.
func (s *Service) nodesFor(state *fsm.State, repo *fsm.Repo) []fsm.NodeID {
	ids := slices.DeleteFunc(append(s.Peers.Available(), s.Peers.Self()), func(id fsm.NodeID) bool {
		n, runsJobs := state.Node(id)
		return !runsJobs || n.Drained || !s.MayRun(state, id, repo.Name) || id == s.Peers.Self() && s.Mirrors == nil
	})
	return fsm.Rank(repo.CloneURL, ids)[:min(len(ids), maxNodes)]
}
