package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// Leaver makes this node leave its cluster.
type Leaver interface {
	// Leave is like Cluster.Leave. With force, the node leaves even if some of its files have no other copy, and
	// lostFiles is their number.
	Leave(ctx context.Context, force bool) (lostFiles int, err error)
	Progress() LeaveProgress
}

// LeavePhase is a step of leaving the cluster.
type LeavePhase string

// The phases, in order.
const (
	LeaveIdle     LeavePhase = "idle"     // the node is not leaving
	LeaveDraining LeavePhase = "draining" // waiting for its jobs
	LeaveSealing  LeavePhase = "sealing"  // storing unsealed logs and pending webhooks
	LeaveCopying  LeavePhase = "copying"  // copying files to other nodes or the bucket
	LeaveRemoving LeavePhase = "removing" // waiting for other nodes to take over its vote and leadership
)

// LeaveProgress is the progress of a request to leave.
type LeaveProgress struct {
	Phase LeavePhase `json:"phase" enum:"idle,draining,sealing,copying,removing"`
	Jobs  int        `json:"jobs,omitempty" doc:"While draining, the number of jobs that are still on the node"`

	Store       string `json:"store,omitempty" doc:"While copying, the kind of files that the counts refer to" example:"logs"`
	Files       int    `json:"files,omitempty" doc:"Number of copies to make"`
	FilesCopied int    `json:"files_copied,omitempty"`
	Bytes       int64  `json:"bytes,omitempty"`
	BytesCopied int64  `json:"bytes_copied,omitempty"`
}

func (h *nodeHandler) registerLeave(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "leave", Method: http.MethodPost, Path: prefix + "/leave", Tags: []string{"nodes"},
		Summary: "Permanently remove the responding node from the cluster",
		Description: "The response comes after the node's jobs have finished and its logs, artifacts and other files " +
			"are on other nodes. If that is impossible, the response is 409. " +
			"After an error or a canceled request, the node remains a member.",
		Middlewares: reg.routed(onThisNode),
	}, h.leave)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-leave", Method: http.MethodGet, Path: prefix + "/leave", Tags: []string{"nodes"},
		Summary: "Get the responding node's progress in leaving the cluster", Middlewares: reg.routed(onThisNode),
	}, h.leaveProgress)
}

type leaveOutput struct {
	Body struct {
		Node fsm.NodeID `json:"node"`
		Left bool       `json:"left"`
		Lost int        `json:"lost_files,omitempty" doc:"With force, the number of files that were not copied"`
	}
}

func (h *nodeHandler) leave(ctx context.Context, in *struct {
	Force bool `query:"force" doc:"Leave even if some files cannot be copied to another node; they are then lost"`
},
) (out *leaveOutput, err error) {
	out = &leaveOutput{}
	if h.leaver != nil {
		out.Body.Lost, err = h.leaver.Leave(ctx, in.Force)
	} else {
		err = h.cluster.Leave(ctx)
	}
	if err != nil {
		return nil, problem(http.StatusConflict, CodeConflict, "%s", err)
	}
	out.Body.Node, out.Body.Left = h.cluster.Self(), true
	return out, nil
}

type leaveProgressOutput struct{ Body LeaveProgress }

func (h *nodeHandler) leaveProgress(context.Context, *struct{}) (*leaveProgressOutput, error) {
	if h.leaver == nil {
		return &leaveProgressOutput{LeaveProgress{Phase: LeaveIdle}}, nil
	}
	return &leaveProgressOutput{h.leaver.Progress()}, nil
}
