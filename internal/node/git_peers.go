package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// gitHandler implements api.Deps.Git. A witness has no mirrors, but it can be the leader.
func (n *node) gitHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc(peer.GitAccessPath, n.serveGitAccess)
	if n.worker != nil {
		mux.Handle(api.GitPath, n.worker.Mirrors.PeerHandler(n.authorizeGit))
	}
	return mux
}

// authorizeGit returns an error unless the node that sent r may run the repository's jobs. A node without the replicated
// state asks the leader.
func (n *node) authorizeGit(r *http.Request, repo string) error {
	access := peer.GitAccess{Node: api.PeerID(r), Repo: repo}
	if n.cluster.Self().InLog {
		return checkGitAccess(n.replica.State(), access)
	}
	return n.peers.CheckGitAccess(r.Context(), access)
}

func (n *node) serveGitAccess(w http.ResponseWriter, r *http.Request) {
	var access peer.GitAccess
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 16<<10)).Decode(&access); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if err := checkGitAccess(n.replica.State(), access); err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// checkGitAccess rejects a node that runs no jobs, or that is reserved for other repositories.
func checkGitAccess(s *fsm.State, access peer.GitAccess) error {
	n, ok := s.Node(access.Node)
	if ok && (len(n.ReservedFor) == 0 || slices.ContainsFunc(n.ReservedFor, func(entry string) bool {
		repos, _, _ := strings.Cut(entry, ":")
		return fsm.MatchRepo(repos, access.Repo)
	})) {
		return nil
	}
	return fmt.Errorf("node %s may not run the jobs of this repository", access.Node)
}
