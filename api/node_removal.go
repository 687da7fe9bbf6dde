package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

const (
	// maxListedLostFiles limits NodeRemoval.LostFiles.
	maxListedLostFiles = 100
	// removalTimeout limits the search of the build history, and the wait for the Raft configuration to change.
	removalTimeout = 10 * time.Second
)

// NodeRemover is the part of a node's removal that happens outside the replicated state.
type NodeRemover interface {
	// Responds reports whether a node responds to a direct request.
	Responds(ctx context.Context, id fsm.NodeID) bool
	// AwaitRemoval waits until a node is no longer in the Raft configuration.
	AwaitRemoval(ctx context.Context, id fsm.NodeID) error
	// VisitArchived calls visit for each blob of an archived build that the node holds.
	VisitArchived(ctx context.Context, id fsm.NodeID, visit func(fsm.BlobRef, fsm.Blob)) error
}

// NodeRemoval describes the effects of removing a dead node.
type NodeRemoval struct {
	Node      Node        `json:"node"`
	Removed   bool        `json:"removed" doc:"False if this is only a preview"`
	Remaining int         `json:"remaining_nodes" doc:"Number of live nodes"`
	Jobs      []fsm.JobID `json:"jobs" doc:"Jobs that are placed on the node and run again elsewhere"`
	Repaired  int         `json:"repaired_files" doc:"Number of the node's files that have a copy elsewhere"`
	Lost      int         `json:"lost_files" doc:"Number of files that only this node holds"`
	LostFiles []LostFile  `json:"lost" doc:"Up to 100 files that only this node holds"`
	Partial   bool        `json:"partial,omitempty" doc:"True if the counts omit some files of archived builds"`
}

// LostFile is a log, an artifact archive, a cache or a pushed bundle with no copy on another node or in a bucket.
type LostFile struct {
	Kind  fsm.BlobKind `json:"kind"`
	Owner string       `json:"owner" doc:"The job, build or cache that the file belongs to" example:"job 42.1"`
	Size  int64        `json:"size" doc:"Size in bytes; 0 if unknown"`
}

func (h *nodeHandler) registerRemoval(reg *registrar) {
	const refusals = "The node can be given by ID or name; a name selects the dead node of that name. " +
		"The response is 409 if the node is alive, if the remaining voters would have no majority, " +
		"or if the node may still be running a job with `on_node_loss: fail`. A worker can also be removed while it is connected."
	huma.Register(reg.api, huma.Operation{
		OperationID: "preview-node-removal", Method: http.MethodGet, Path: prefix + "/nodes/{id}/removal",
		Tags: []string{"nodes"}, Summary: "Preview the removal of a dead node", Description: refusals,
		Middlewares: reg.routed(proxyToLeader),
	}, h.previewRemoval)
	huma.Register(reg.api, huma.Operation{
		OperationID: "remove-node", Method: http.MethodDelete, Path: prefix + "/nodes/{id}",
		Tags: []string{"nodes"}, Summary: "Permanently remove a dead node",
		Description: "Its jobs run again elsewhere, and its files are replicated again from their other copies. " +
			refusals,
		Middlewares: reg.routed(leaderWrite),
	}, h.removeNode)
}

type removalOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  NodeRemoval
}

func (h *nodeHandler) previewRemoval(ctx context.Context, in *NodeInput) (*removalOutput, error) {
	state := stateOf(ctx)
	nodes := nodeViews(state, h.cluster.Members())
	node, err := findDeadNode(slices.Concat(nodes, workerViews(state, h.usage)), in.ID)
	if err == nil && node.Worker == nil {
		err = h.checkMemberRemoval(ctx, nodes, node)
	}
	if err != nil {
		return nil, err
	}
	removal := NodeRemoval{Node: node, Jobs: []fsm.JobID{}, LostFiles: []LostFile{}}
	for j := range state.Placed(node.ID) {
		if j.Exclusive() && node.Alive {
			return nil, problem(http.StatusConflict, CodeConflict,
				"worker %s is running job %s, which has on_node_loss: fail: cancel the job, or drain the worker and wait", node.Name, j.ID)
		}
		if j.Exclusive() {
			return nil, problem(http.StatusConflict, CodeConflict,
				"node %s may still be running job %s, which has on_node_loss: fail: "+
					"try again when the node has been down for --lost-after", node.Name, j.ID)
		}
		removal.Jobs = append(removal.Jobs, j.ID)
	}
	h.countFiles(ctx, &removal, nodes)
	return &removalOutput{Index: state.Index(), Body: removal}, nil
}

// checkMemberRemoval returns an error unless a node is dead, and the voters have a majority without it.
func (h *nodeHandler) checkMemberRemoval(ctx context.Context, nodes []Node, node Node) error {
	if node.Alive || h.remover != nil && h.remover.Responds(ctx, node.ID) {
		return problem(http.StatusConflict, CodeConflict,
			"node %s (%s) is alive: run `narwhal leave` on it, which first copies its files to other nodes, "+
				"or stop its jobs with `narwhal drain`; a node that has just failed counts as dead within seconds",
			node.Name, node.ID)
	}
	return checkQuorumWithout(nodes, node)
}

func (h *nodeHandler) removeNode(ctx context.Context, in *NodeInput) (*removalOutput, error) {
	out, err := h.previewRemoval(ctx, in)
	if err != nil {
		return nil, err
	}
	node := out.Body.Node
	remove := fsm.RemoveDeadNode{Node: node.ID, Name: node.Name, By: callerOf(ctx).Name}
	result, err := h.proposer.Propose(ctx, fsm.Command{RemoveDeadNode: &remove})
	if errors.Is(err, fsm.ErrNodeBusy) {
		return nil, problem(http.StatusConflict, CodeConflict, "%s: try again after --lost-after", err)
	}
	if err != nil {
		return nil, h.asProblem(err)
	}
	out.Index, out.Body.Removed = result.Index, true
	if h.remover == nil || node.Worker != nil {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	if err := h.remover.AwaitRemoval(ctx, node.ID); err != nil { // the removal is committed, so any leader finishes it
		h.log.Warn("a removed node is still in the Raft configuration", "node", node.ID, "error", err)
	}
	return out, nil
}

// findDeadNode finds a node by ID or name. Of several nodes with one name it prefers a dead one, because a successor
// often has the name of the node that it replaces.
func findDeadNode(nodes []Node, text string) (Node, error) {
	var named, dead []Node
	for _, n := range nodes {
		switch {
		case string(n.ID) == text:
			return n, nil
		case n.Name != text:
		case n.Alive:
			named = append(named, n)
		default:
			dead = append(dead, n)
		}
	}
	switch {
	case len(dead) > 1:
		return Node{}, problem(http.StatusConflict, CodeConflict,
			"%d dead nodes are named %q: use an ID, such as %s or %s", len(dead), text, dead[0].ID, dead[1].ID)
	case len(dead) == 1:
		return dead[0], nil
	case len(named) > 0:
		return named[0], nil
	}
	return Node{}, nodeNotFound(text)
}

// checkQuorumWithout returns an error unless the live voters are a majority of the voters other than removed.
func checkQuorumWithout(nodes []Node, removed Node) error {
	voters, alive := 0, 0
	for _, n := range nodes {
		if n.Role == "voter" && n.ID != removed.ID {
			voters++
			if n.Alive {
				alive++
			}
		}
	}
	if alive > voters/2 {
		return nil
	}
	return problem(http.StatusConflict, CodeConflict,
		"without node %s, only %d of %d voters would be alive, which is no majority: restart a voter first",
		removed.Name, alive, voters)
}

// countFiles counts the live nodes and the files of the node to remove. A copy on another dead node counts as a copy,
// because that node may return.
func (h *nodeHandler) countFiles(ctx context.Context, r *NodeRemoval, nodes []Node) {
	others := make(map[fsm.NodeID]bool)
	planner := replication.Planner{MayReturn: func(id fsm.NodeID) bool { return others[id] }}
	for _, n := range nodes {
		others[n.ID] = n.ID != r.Node.ID
		if n.Alive {
			planner.Alive = append(planner.Alive, n.ID)
		}
	}
	r.Remaining = len(planner.Alive)
	if r.Node.Worker != nil { // it holds no files
		return
	}
	count := func(ref fsm.BlobRef, b fsm.Blob) {
		if planner.Level(b.Holders) != replication.Lost {
			r.Repaired++
			return
		}
		r.Lost++
		if len(r.LostFiles) < maxListedLostFiles {
			r.LostFiles = append(r.LostFiles, LostFile{Kind: ref.Kind, Owner: blobOwner(ref), Size: b.Size})
		}
	}
	state := stateOf(ctx)
	for ref, b := range state.Blobs() {
		if slices.Contains(b.Holders, r.Node.ID) && !artifactsExpired(state, ref, h.now()) {
			count(ref, b)
		}
	}
	if h.remover == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	if err := h.remover.VisitArchived(ctx, r.Node.ID, count); err != nil {
		r.Partial = true
		h.log.Warn("cannot count a dead node's files in the build history", "node", r.Node.ID, "error", err)
	}
}

func artifactsExpired(state *fsm.State, ref fsm.BlobRef, now time.Time) bool {
	j, ok := state.Job(ref.Job)
	return ok && ref.Kind == fsm.BlobArchive && state.Expired(ref.Job, j.Attempts[ref.N-1].Artifacts, now)
}

func blobOwner(ref fsm.BlobRef) string {
	switch ref.Kind {
	case fsm.BlobLog, fsm.BlobArchive, fsm.BlobCheckpoint:
		return "job " + ref.Job.String()
	case fsm.BlobCache:
		return "key " + ref.Key + " of " + ref.Repo
	}
	return fmt.Sprintf("build %d", ref.Job.Build)
}
