package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

const (
	readCommitPath    = nodePrefix + "/read-commit"
	readCommitTimeout = 6 * time.Second
)

// CommitRequest asks a node to fetch a commit and read its pipeline file.
type CommitRequest struct {
	Commit fsm.Commit       `json:"commit"`
	Access *fsm.CloneAccess `json:"access,omitempty"` // the repository's credentials, if it has any
}

// CommitInfo is the result of a CommitRequest.
type CommitInfo struct {
	Message string           `json:"message,omitempty"`
	Author  string           `json:"author,omitempty"`
	Inputs  []pipeline.Input `json:"inputs,omitempty"`
	// FileError says why the pipeline file could not be read. If it is set, the inputs are unknown.
	FileError string `json:"file_error,omitempty"`
}

// commitReader reads commits that have no build yet. A node without git asks another node.
type commitReader struct {
	local func(context.Context, CommitRequest) CommitInfo // nil if this node has no git
	peers *peerClient
}

func (cr *commitReader) register(reg *registrar) {
	reg.peer.HandleFunc("POST "+readCommitPath, func(w http.ResponseWriter, r *http.Request) {
		var request CommitRequest
		switch err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&request); {
		case err != nil:
			problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		case cr.local == nil:
			problem(http.StatusNotFound, CodeNotFound, "git is unavailable because this node runs no jobs").write(w)
		default:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(cr.local(r.Context(), request)) // fails only if the peer has disconnected
		}
	})
}

// read fetches a commit with its repository's credentials. It reports failures in CommitInfo.FileError.
func (cr *commitReader) read(ctx context.Context, c fsm.Commit) (info CommitInfo) {
	state := stateOf(ctx)
	request := CommitRequest{Commit: c, Access: state.CloneAccess(c.Repo, c.CloneURL)}
	if path, ok := state.Setting(c.Repo, settings.PipelinePath); ok {
		request.Commit.PipelinePath = path.Value
	}
	ctx, cancel := context.WithTimeout(ctx, readCommitTimeout)
	defer cancel()
	if cr.local != nil {
		info = cr.local(ctx, request)
	} else {
		info = cr.readOnPeer(ctx, request)
	}
	if info.FileError != "" && ctx.Err() != nil {
		info.FileError = fmt.Sprintf("the commit could not be fetched within %s", readCommitTimeout)
	}
	return info
}

// readOnPeer tries the other nodes until one has git.
func (cr *commitReader) readOnPeer(ctx context.Context, request CommitRequest) CommitInfo {
	for _, m := range cr.peers.cluster.Members() {
		if !m.Alive || m.ID == cr.peers.cluster.Self() {
			continue
		}
		if info, err := cr.ask(ctx, m.ID, request); err == nil {
			return info
		}
	}
	return CommitInfo{FileError: "no node that runs jobs is reachable"}
}

func (cr *commitReader) ask(ctx context.Context, node fsm.NodeID, request CommitRequest) (info CommitInfo, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return info, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+string(node)+readCommitPath, bytes.NewReader(body))
	if err != nil {
		return info, err
	}
	resp, err := cr.peers.roundTrip(node, req)
	if err != nil {
		return info, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return info, errors.New(resp.Status)
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxPeerResponse)).Decode(&info)
	return info, err
}
