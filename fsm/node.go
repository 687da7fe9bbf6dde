package fsm

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// Node is a member that runs jobs, or a worker.
type Node struct {
	ID          NodeID             `json:"id"`
	Name        string             `json:"name"`
	Incarnation uint64             `json:"incarnation"` // increases each time the node starts
	Capacity    pipeline.Resources `json:"capacity"`
	Labels      map[string]string  `json:"labels,omitempty"` // includes os, arch and node
	Executor    string             `json:"executor"`         // "docker" or "process"
	Version     string             `json:"version"`
	Drained     bool               `json:"drained,omitempty"` // receives no new jobs
	DrainedBy   string             `json:"drained_by,omitempty"`
	DrainUntil  time.Time          `json:"drain_until,omitzero"` // deadline at which running jobs are moved; zero means none
	JoinedAt    time.Time          `json:"joined_at"`

	// ReservedFor, if not empty, limits the node to some repositories and environments; see CheckReservation. It can be
	// dropped for older nodes, because a node accepts no jobs until the leader confirms that the state has it.
	ReservedFor []string `json:"reserved_for,omitempty" since:"8" optional:"true"`
	// Renamed holds the current form of the entries of ReservedFor. Apply sets it.
	Renamed RenamedEntries `json:"renamed,omitempty" since:"12" optional:"true"`
	// PublicRead holds the node's --public-read, for State.RenamedPublicRead.
	PublicRead []string `json:"public_read,omitempty" since:"12" optional:"true"`
	// Allow lists the capabilities that jobs may use on the node. The leader stores it once the state version has it.
	Allow pipeline.Allowlist `json:"allow,omitempty" since:"9" optional:"true"`
	// PlanOnly is true if the node gets no jobs except plan jobs.
	PlanOnly bool `json:"plan_only,omitempty" since:"11"`
	// Worker is nil for a member of the cluster.
	Worker *Worker `json:"worker,omitempty" since:"11"`

	// Paused is nil for a healthy host. Apply sets it and FailedStarts; see node_health.go.
	Paused       *Pause                    `json:"paused,omitempty" since:"12" optional:"true"`
	FailedStarts map[JobKind]startFailures `json:"failed_starts,omitempty" since:"12" optional:"true"`

	Reserved pipeline.Resources `json:"reserved"` // total requests of the jobs placed on it
	Placed   int                `json:"placed"`   // number of placed jobs, including plan jobs
}

// Free returns the node's unreserved capacity.
func (n *Node) Free() pipeline.Resources {
	return pipeline.Resources{
		CPU:    n.Capacity.CPU - n.Reserved.CPU,
		Memory: n.Capacity.Memory - n.Reserved.Memory,
		Disk:   n.Capacity.Disk - n.Reserved.Disk,
	}
}

// Fits reports whether r fits in the node's unreserved capacity.
func (n *Node) Fits(r pipeline.Resources) bool {
	free := n.Free()
	return r.CPU <= free.CPU && r.Memory <= free.Memory && r.Disk <= free.Disk
}

// Matches reports whether the node has every label in want.
func (n *Node) Matches(want map[string]string) bool {
	for k, v := range want {
		if n.Labels[k] != v {
			return false
		}
	}
	return true
}

// SameRegistration reports whether n and o describe a node identically. If so, registering it again needs no Raft
// log entry.
func (n *Node) SameRegistration(o *Node) bool {
	if n.Name != o.Name || n.Incarnation != o.Incarnation || n.Capacity != o.Capacity ||
		n.Executor != o.Executor || n.Version != o.Version || len(n.Labels) != len(o.Labels) {
		return false
	}
	if n.PlanOnly != o.PlanOnly || !sameWorker(n.Worker, o.Worker) || !slices.Equal(n.PublicRead, o.PublicRead) {
		return false
	}
	return n.Matches(o.Labels) && slices.Equal(n.ReservedFor, o.ReservedFor) && slices.Equal(n.Allow, o.Allow)
}
