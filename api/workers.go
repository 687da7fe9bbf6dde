package api

// Workers are in State.Nodes, but they are not members of the cluster. The node list, and everything that follows from it,
// therefore omits them. The routes for a single node also accept a worker.

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Worker is the part of a Node that only workers have.
type Worker struct {
	Token     string           `json:"token,omitempty" doc:"Name of its token; absent if that was revoked"`
	Trust     []fsm.TrustLevel `json:"trust,omitempty" doc:"Trust levels of the jobs that it gets"`
	Pool      string           `json:"pool,omitempty" doc:"Pool that created its machine"`
	Ephemeral bool             `json:"ephemeral,omitempty" doc:"True if it gets only one job"`
	IdleSince time.Time        `json:"idle_since,omitzero" doc:"When it joined or its last job ended; absent while it has a job"`
}

// WorkerTotals summarizes the workers of a cluster.
type WorkerTotals struct {
	Total     int                `json:"total"`
	Connected int                `json:"connected" doc:"Number of workers that are connected to the leader"`
	Jobs      int                `json:"jobs" doc:"Number of jobs placed on workers"`
	Capacity  pipeline.Resources `json:"capacity" doc:"Capacity of the connected workers"`
	Reserved  pipeline.Resources `json:"reserved" doc:"The part of capacity that jobs have reserved"`
}

func (h *nodeHandler) registerWorkers(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-workers", Method: http.MethodGet, Path: prefix + "/workers", Tags: []string{"workers"},
		Summary:     "List workers by name",
		Description: "A worker is alive while it is connected to the leader. To drain or remove one, use the routes of a node.",
		Middlewares: reg.withETag(fromStateAndNode),
	}, h.listWorkers)
}

type workerList struct {
	Body struct {
		Workers []Node `json:"workers"`
		Next    string `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *nodeHandler) listWorkers(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (out *workerList, err error) {
	out = &workerList{}
	out.Body.Workers, out.Body.Next, err = pageOf(workerViews(stateOf(ctx), h.usage), in.PageInput, nodeOrder)
	return out, err
}

// nodeOrder returns the key by which lists of nodes and workers are sorted.
func nodeOrder(n Node) string { return n.Name + "\x00" + string(n.ID) }

// workerViews returns all workers. The leader has the usage of exactly those that are connected to it.
func workerViews(s *fsm.State, source usageSource) (out []Node) {
	var usage map[fsm.NodeID]NodeUsage
	for n := range s.Nodes() {
		if n.Worker == nil {
			continue
		}
		if out == nil { // a cluster without workers need not ask the leader
			usage = source.get()
		}
		v := Node{ID: n.ID, Role: "none", Worker: &Worker{Ephemeral: n.Worker.Ephemeral, IdleSince: n.Worker.IdleSince}}
		v.fillFromState(n)
		if t, ok := s.WorkerToken(n.Worker.Token); ok {
			v.Worker.Token, v.Worker.Trust, v.Worker.Pool = t.Name, t.Trust, t.Pool
		}
		used, connected := usage[n.ID]
		v.Alive = connected
		if used != (NodeUsage{}) {
			v.Used = &used
		}
		out = append(out, v)
	}
	return out
}

// workerTotals returns nil if there are no workers.
func workerTotals(workers []Node) *WorkerTotals {
	if len(workers) == 0 {
		return nil
	}
	add := func(sum, r *pipeline.Resources) {
		sum.CPU, sum.Memory, sum.Disk = sum.CPU+r.CPU, sum.Memory+r.Memory, sum.Disk+r.Disk
	}
	totals := &WorkerTotals{Total: len(workers)}
	for _, w := range workers {
		totals.Jobs += w.Jobs
		if w.Alive {
			totals.Connected++
			add(&totals.Capacity, w.Capacity)
			add(&totals.Reserved, w.Reserved)
		}
	}
	return totals
}

// nodeNameOf returns the name of an attempt's node or worker, or "" if it is no longer known.
func nodeNameOf(s *fsm.State, a *fsm.Attempt) string {
	if n, ok := s.Node(a.Node); ok {
		return n.Name
	}
	return a.WorkerName
}

// departedWorker returns the ID of the worker with the given name that ran a job most recently, or "". It does not
// search archived builds.
func departedWorker(s *fsm.State, name string) fsm.NodeID {
	for b := range s.Builds(0) {
		for j := range s.Jobs(b.ID) {
			for i := range j.Attempts {
				if j.Attempts[i].WorkerName == name {
					return j.Attempts[i].Node
				}
			}
		}
	}
	return ""
}
