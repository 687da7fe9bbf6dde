package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

const readCommitTimeout = 6 * time.Second

var readCommitCall = peer.Call[CommitRequest, CommitInfo]{Path: nodePrefix + "/read-commit"}

// CommitRequest asks a node to fetch a commit and read its pipeline file.
type CommitRequest struct {
	Commit fsm.Commit       `json:"commit"`
	Access *fsm.CloneAccess `json:"access,omitempty"` // the repository's credentials, if it has any
	// Workflows is true if the repository runs workflows. If Commit names one, the pipeline file is not read.
	Workflows bool `json:"workflows,omitempty"`
}

// CommitInfo is the result of a CommitRequest.
type CommitInfo struct {
	Message string           `json:"message,omitempty"`
	Author  string           `json:"author,omitempty"`
	Inputs  []pipeline.Input `json:"inputs,omitempty"`
	// FileError says why the pipeline file could not be read. If it is set, the inputs are unknown.
	FileError string `json:"file_error,omitempty"`
	// Workflows and OnlyWorkflows are as in ResolvedRef.
	Workflows     []Workflow `json:"workflows,omitempty"`
	OnlyWorkflows bool       `json:"only_workflows,omitempty"`
}

// commitReader reads commits that have no build yet. A node without git asks another node.
type commitReader struct {
	local func(context.Context, CommitRequest) CommitInfo // nil if this node has no git
	peers *peerClient
}

func (cr *commitReader) register(reg *registrar) {
	handlePeer(reg, readCommitCall, func(ctx context.Context, request CommitRequest) (CommitInfo, error) {
		if cr.local == nil {
			return CommitInfo{}, problem(http.StatusNotFound, CodeNotFound,
				"git is unavailable because this node runs no jobs")
		}
		return cr.local(ctx, request), nil
	})
}

// read fetches a commit with its repository's credentials. It reports failures in CommitInfo.FileError.
func (cr *commitReader) read(ctx context.Context, c fsm.Commit) (info CommitInfo) {
	state := stateOf(ctx)
	request := CommitRequest{Commit: c, Access: state.CloneAccess(c.Repo, c.CloneURL)}
	request.Commit.Forge, request.Workflows = string(origin.SiteOf(state, c).Kind), state.RunsWorkflows(c.Repo)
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
		if info, err := callPeer(ctx, cr.peers, readCommitCall, m.ID, request); err == nil {
			return info
		}
	}
	return CommitInfo{FileError: "no node that runs jobs is reachable"}
}
