package apitest

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/api"
)

// listRemote lists World.Remote for every clone URL.
func (n *Node) listRemote(context.Context, api.HeadsRequest) (api.RemoteRefs, error) {
	if n.World.Remote == nil {
		return nil, errors.New("connection refused")
	}
	return n.World.Remote, nil
}

// readCommit returns the node's Inputs and Workflows for every commit.
func (n *Node) readCommit(_ context.Context, request api.CommitRequest) api.CommitInfo {
	info := api.CommitInfo{Message: "fix the parser", Author: "Ann", Inputs: n.Inputs}
	if request.Workflows {
		info.Workflows = n.Workflows
	} else {
		info.OnlyWorkflows = len(n.Workflows) > 0
	}
	return info
}
