package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Pool describes a pool of machines for workers.
type Pool struct {
	Name      string             `json:"name"`
	Labels    map[string]string  `json:"labels,omitempty"`
	Trust     []fsm.TrustLevel   `json:"trust,omitempty" doc:"Trust levels of the jobs that its machines get"`
	Ephemeral bool               `json:"ephemeral,omitempty" doc:"True if each machine runs only one job"`
	Size      pipeline.Resources `json:"size" doc:"Resources that one machine offers"`
	Min       int                `json:"min"`
	Max       int                `json:"max"`
	External  bool               `json:"external,omitempty" doc:"True if the pool has no commands, so that another system scales it"`

	Demand  int `json:"demand" doc:"Machines that the running jobs and the jobs that may start need; can exceed max"`
	Desired int `json:"desired" doc:"The demand within min and max"`

	Starting     int     `json:"starting" doc:"Machines whose worker has not joined yet"`
	Busy         int     `json:"busy"`
	Idle         int     `json:"idle"`
	Stopping     int     `json:"stopping" doc:"Machines that are being destroyed"`
	MachineHours float64 `json:"machine_hours" doc:"Total lifetime of all its machines so far; 0 for an external pool"`

	Errors []string `json:"errors,omitempty" doc:"Why machines cannot be created, listed or destroyed"`
}

type poolList struct {
	Body struct {
		Pools []Pool `json:"pools"`
	}
}

func registerPools(reg *registrar, now func() time.Time) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-pools", Method: http.MethodGet, Path: prefix + "/pools", Tags: []string{"workers"},
		Summary:     "List pools with their demand and machines",
		Description: "Pools are defined by the flag --pools-file of the nodes, and are listed in the order of that file.",
		Middlewares: reg.routed(onReplica),
	}, func(ctx context.Context, _ *ReadInput) (*poolList, error) {
		state, out := stateOf(ctx), &poolList{}
		out.Body.Pools = []Pool{}
		for _, p := range state.Pools() {
			if !p.Removed || len(p.Machines) > 0 {
				out.Body.Pools = append(out.Body.Pools, poolView(state, p, now()))
			}
		}
		return out, nil
	})
}

func poolView(state *fsm.State, p *fsm.Pool, now time.Time) Pool {
	spec, c := &p.Spec, state.CountMachines(p)
	v := Pool{
		Name: spec.Name, Labels: spec.Labels, Trust: spec.Trust, Ephemeral: spec.Ephemeral, Size: spec.Size,
		Min: spec.Min, Max: spec.Max, External: spec.External, Demand: p.Status.Demand, Desired: p.Desired(),
		Starting: c.Starting, Busy: c.Busy, Idle: c.Idle, Stopping: c.Stopping, MachineHours: p.MachineTime(now).Hours(),
	}
	for _, message := range []string{p.Status.Error, p.Status.CleanupError} {
		if message != "" {
			v.Errors = append(v.Errors, message)
		}
	}
	if paused := state.UnconfirmedRestore(); paused != "" && !spec.External {
		v.Errors = append(v.Errors, paused)
	} else if p.Removed {
		v.Errors = append(v.Errors, "the leader's --pools-file lacks this pool, so nothing destroys its machines; "+
			"add the pool again, with max: 0 to empty it")
	}
	return v
}
