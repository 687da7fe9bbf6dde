package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// gitPrefix is the prefix of the routes of package checkout.
const gitPrefix = "/node/v1/git/"

// gitAccessCall asks the leader whether a node may have a repository's objects. A rejection has status 403.
var gitAccessCall = peer.Call[gitAccess, peer.None]{Path: gitPrefix + "access"}

type gitAccess struct {
	Node fsm.NodeID `json:"node"`
	Repo string     `json:"repo"`
}

// gitPeers implements checkout.PeerTransport.
type gitPeers struct{ *peer.Client }

func (p gitPeers) CallGit(
	ctx context.Context, node fsm.NodeID, operation string, request json.RawMessage,
) (io.ReadCloser, error) {
	if !slices.Contains(p.Available(), node) {
		return nil, errors.New("the node is not available")
	}
	return p.Post(ctx, node, gitPrefix+operation, bytes.NewReader(request))
}

// authorizeGit returns an error unless the node that sent r may run the repository's jobs. A node without the replicated
// state asks the leader.
func (n *node) authorizeGit(r *http.Request, repo string) error {
	access := gitAccess{Node: api.PeerID(r), Repo: repo}
	if n.cluster.Self().InLog {
		return checkGitAccess(n.replica.State(), access)
	}
	_, err := gitAccessCall.OnLeader(r.Context(), n.peers, access)
	return err
}

func (n *node) serveGitAccess(_ context.Context, access gitAccess) (peer.None, error) {
	return peer.None{}, checkGitAccess(n.replica.State(), access)
}

// checkGitAccess rejects a node that runs no jobs, or that is reserved for other repositories.
func checkGitAccess(s *fsm.State, access gitAccess) error {
	n, ok := s.Node(access.Node)
	admits := func(entry string) bool {
		repos, _, _ := strings.Cut(entry, ":")
		return fsm.MatchRepo(repos, access.Repo)
	}

	isMember := ok && n.Worker == nil
	if isMember && (len(n.ReservedFor) == 0 || slices.ContainsFunc(n.Renamed.Resolve(n.ReservedFor), admits)) {
		return nil
	}
	return peer.Errorf(http.StatusForbidden, "node %s may not run the jobs of this repository", access.Node)
}
