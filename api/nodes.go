package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/duration"
)

// nodeHandler lists, drains and removes nodes.
type nodeHandler struct {
	*responder
	cluster  Cluster
	proposer *proposer
	state    State
	usage    usageSource
	now      func() time.Time
	remover  NodeRemover // may be nil
	leaver   Leaver      // may be nil
}

func (h *nodeHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-nodes", Method: http.MethodGet, Path: prefix + "/nodes", Tags: []string{"nodes"},
		Summary: "List nodes, without workers", Middlewares: reg.withETag(fromStateAndNode),
	}, h.listNodes)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-node", Method: http.MethodGet, Path: prefix + "/nodes/{id}", Tags: []string{"nodes"},
		Summary:     "Get a node",
		Description: "The node can be given by ID or name, and can be a worker.",
		Middlewares: reg.withETag(fromStateAndNode),
	}, h.showNode)
	huma.Register(reg.api, huma.Operation{
		OperationID: "drain-node", Method: http.MethodPost, Path: prefix + "/nodes/{id}/drain",
		Tags:    []string{"nodes"},
		Summary: "Drain a node",
		Description: "The node gets no new jobs. Running jobs continue until the deadline, if there is one. " +
			"A later request replaces an earlier one, including its deadline.",
		Middlewares: reg.routed(leaderWrite),
	}, h.drainNode)
	huma.Register(reg.api, huma.Operation{
		OperationID: "resume-node", Method: http.MethodPost, Path: prefix + "/nodes/{id}/resume", Tags: []string{"nodes"},
		Summary: "Resume a drained node", Middlewares: reg.routed(leaderWrite),
	}, func(ctx context.Context, in *NodeInput) (*nodeOutput, error) {
		return h.setDrain(ctx, in.ID, fsm.DrainNode{})
	})
	h.registerLeave(reg)
	h.registerWorkers(reg)
}

type nodeList struct {
	Body struct {
		Nodes []Node `json:"nodes"`
		Next  string `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *nodeHandler) listNodes(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (out *nodeList, err error) {
	out = &nodeList{}
	out.Body.Nodes, out.Body.Next,
		err = pageOf(h.usage.addToNodes(nodeViews(stateOf(ctx), h.cluster.Members())), in.PageInput, nodeOrder)
	return out, err
}

// NodeInput identifies a node by ID or name.
type NodeInput struct {
	ID string `path:"id" maxLength:"128"`
}

type nodeOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  Node
}

func (h *nodeHandler) showNode(ctx context.Context, in *struct {
	ReadInput
	NodeInput
},
) (*nodeOutput, error) {
	return h.findNode(stateOf(ctx), in.ID)
}

func (h *nodeHandler) findNode(state *fsm.State, text string) (*nodeOutput, error) {
	var found *Node
	members := h.usage.addToNodes(nodeViews(state, h.cluster.Members()))
	for _, n := range append(members, workerViews(state, h.usage)...) {
		if string(n.ID) == text {
			return &nodeOutput{Index: state.Index(), Body: n}, nil
		}
		if n.Name == text {
			if found != nil {
				return nil, problem(http.StatusConflict, CodeConflict,
					"two nodes are named %q: use the ID, %s or %s", text, found.ID, n.ID)
			}
			found = &n
		}
	}
	if found == nil {
		return nil, nodeNotFound(text)
	}
	return &nodeOutput{Index: state.Index(), Body: *found}, nil
}

func nodeNotFound(text string) *Problem {
	return problem(http.StatusNotFound, CodeNotFound, "node %q not found: see `narwhal nodes` and `narwhal workers`", text)
}

func (h *nodeHandler) drainNode(ctx context.Context, in *struct {
	NodeInput
	Deadline string `query:"deadline" example:"30m" doc:"How long running jobs may continue before they are stopped and rescheduled. By default there is no deadline"`
},
) (*nodeOutput, error) {
	c := fsm.DrainNode{Drain: true}
	if in.Deadline != "" {
		d, err := duration.Parse(in.Deadline)
		if err != nil || d < 0 {
			return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
				"deadline %q: must be a duration such as 30m, or 0s to move all jobs immediately", in.Deadline)
		}
		c.Until = h.now().Add(d)
	}
	return h.setDrain(ctx, in.ID, c)
}

func (h *nodeHandler) setDrain(ctx context.Context, text string, c fsm.DrainNode) (*nodeOutput, error) {
	n, err := h.findNode(stateOf(ctx), text)
	if err != nil {
		return nil, err
	}
	c.Node, c.By = n.Body.ID, callerOf(ctx).Name
	result, err := h.proposer.Propose(ctx, fsm.Command{DrainNode: &c})
	if err != nil {
		return nil, h.asProblem(err)
	}
	if n, err = h.findNode(h.state.State(), string(n.Body.ID)); err != nil {
		return nil, err
	}
	n.Index = result.Index
	return n, nil
}
