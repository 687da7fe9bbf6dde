package apitest

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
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

// checklist has an item only if the node has Workflows, and they are off.
func (n *Node) checklist(_ context.Context, s *fsm.State, head fsm.Commit) (api.Checklist, error) {
	list := api.Checklist{Repo: head.Repo, Ref: head.Ref, SHA: head.SHA, Ready: true}
	if len(n.Workflows) > 0 && !s.RunsWorkflows(head.Repo) {
		list.Items = []api.ChecklistItem{{Kind: "setting", Name: "workflows", Result: api.CheckFailure}}
	}
	return list, n.ChecklistErr
}
