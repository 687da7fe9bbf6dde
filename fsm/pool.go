package fsm

// This file describes the pools of machines that the leader creates for workers.

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/pipeline"
)

// PoolSpec describes the machines of a pool. The pool's commands are not in the state.
type PoolSpec struct {
	Name string `json:"name"`

	// These fields become those of each machine's WorkerToken.
	Labels    map[string]string  `json:"labels,omitempty"`
	Repos     []string           `json:"repos,omitempty"`
	Trust     []TrustLevel       `json:"trust,omitempty"`
	Allow     pipeline.Allowlist `json:"allow,omitempty"`
	Ephemeral bool               `json:"ephemeral,omitempty"`

	Executor string             `json:"executor"`
	Size     pipeline.Resources `json:"size"` // what one machine offers to jobs
	Min      int                `json:"min"`
	Max      int                `json:"max"`
	// External is true if another system creates the machines. They join with the WorkerToken that has the pool's name.
	External bool `json:"external,omitempty"`
	// BillingPeriod is the unit to which the provider rounds up a machine's lifetime, or 0.
	BillingPeriod time.Duration `json:"billing_period,omitempty" since:"12"`
}

// PoolStatus is the leader's latest report on a pool.
type PoolStatus struct {
	// Demand is the number of machines that the running jobs and the jobs that may start need. It can exceed Max.
	Demand int `json:"demand,omitempty"`

	// Error is the reason why a machine did not become a worker. It is cleared when a later machine does.
	Error    string    `json:"error,omitempty"`
	Failures int       `json:"failures,omitempty"` // consecutive
	FailedAt time.Time `json:"failed_at,omitzero"`

	// CleanupError is the reason why machines cannot be listed or destroyed.
	CleanupError string `json:"cleanup_error,omitempty"`
}

// Pool is a set of equal machines, each of which runs one worker.
type Pool struct {
	Spec   PoolSpec   `json:"spec"`
	Status PoolStatus `json:"status"`
	// Removed is true if the leader's configuration lacks the pool. Its machines are then neither created nor destroyed.
	Removed  bool          `json:"removed,omitempty"`
	Machines []Machine     `json:"machines,omitempty"`  // the oldest first
	PastTime time.Duration `json:"past_time,omitempty"` // the total lifetime of its former machines

	Renamed RenamedEntries `json:"renamed,omitempty"` // the current form of Spec.Repos
}

// Machine is a machine that may exist. It is recorded before it is created, and until it is known to be destroyed.
// It is retired if its token is not in the state. A retired machine never gets another job.
type Machine struct {
	Name        string    `json:"name"`            // also the name of its token and of its worker
	Token       string    `json:"token,omitempty"` // the ID of its WorkerToken
	RequestedAt time.Time `json:"requested_at"`
}

// poolName leaves room for the other parts of a machine's name.
var poolName = lazyregexp.New(`^[a-z0-9]([a-z0-9-]{0,22}[a-z0-9])?$`)

// Validate returns an error with a message for the user if the state cannot store the pool.
func (p *PoolSpec) Validate() error {
	switch {
	case !poolName.MatchString(p.Name):
		return errors.New("a pool's name must have 1 to 24 lower-case letters, digits or inner hyphens")
	case p.Executor != "docker" && p.Executor != "process":
		return fmt.Errorf("executor %.40q: want docker or process", p.Executor)
	case p.Size.CPU <= 0 || p.Size.Memory <= 0 || p.Size.Disk < 0:
		return errors.New("a pool requires a size with cpu and memory")
	case p.Min < 0 || p.Min > p.Max:
		return fmt.Errorf("min is %d, but must be between 0 and max, which is %d", p.Min, p.Max)
	case p.Max > maxWorkerTokens:
		return fmt.Errorf("max is %d, but the limit is %d", p.Max, maxWorkerTokens)
	case p.External && len(p.Trust) == 0: // its token does not exist yet
		return nil
	}
	return p.token(p.Name, make([]byte, tokenDigestLen)).Validate()
}

func (p *PoolSpec) token(name string, digest []byte) *WorkerToken {
	return &WorkerToken{
		Digest: digest, Name: name, Labels: p.Labels, Repos: p.Repos, Trust: p.Trust, Allow: p.Allow,
		Ephemeral: p.Ephemeral, SingleUse: true, Pool: p.Name, By: ByCluster,
	}
}

// token returns the token for a new machine.
func (p *Pool) token(name string, digest []byte) *WorkerToken {
	token := p.Spec.token(name, digest)
	token.Repos = p.Renamed.Resolve(p.Spec.Repos)
	return token
}

// Equal reports whether two specifications are the same.
func (p *PoolSpec) Equal(o *PoolSpec) bool {
	return p.Name == o.Name && p.Min == o.Min && p.Max == o.Max && p.BillingPeriod == o.BillingPeriod && p.sameMachines(o)
}

func (p *PoolSpec) sameMachines(o *PoolSpec) bool {
	sameToken := maps.Equal(p.Labels, o.Labels) && slices.Equal(p.Repos, o.Repos) && slices.Equal(p.Trust, o.Trust) &&
		slices.Equal(p.Allow, o.Allow) && p.Ephemeral == o.Ephemeral
	return sameToken && p.Executor == o.Executor && p.Size == o.Size && p.External == o.External
}

// Node returns the worker that a new machine is expected to become, so that the rules for nodes can be applied to it.
// It returns nil if the pool gets no new machines.
func (p *Pool) Node() *Node {
	spec := &p.Spec
	if p.Removed || spec.Max == 0 || len(spec.Trust) == 0 {
		return nil
	}
	token := p.token(spec.Name, nil)
	n := token.Registration(Node{
		Capacity: spec.Size, Executor: spec.Executor, Allow: spec.Allow,
		Labels: map[string]string{"os": "linux", "arch": "amd64"},
	})
	delete(n.Labels, "node")
	n.Worker.expected = token
	return &n
}

// billedTime rounds a machine's lifetime up to whole billing periods.
func (p *PoolSpec) billedTime(lifetime time.Duration) time.Duration {
	if p.BillingPeriod <= 0 {
		return lifetime
	}
	return (max(lifetime, 1) - 1).Truncate(p.BillingPeriod) + p.BillingPeriod
}

// MachineTime returns the total lifetime of all machines that the pool has had, each in whole billing periods.
func (p *Pool) MachineTime(now time.Time) time.Duration {
	total := p.PastTime
	for _, m := range p.Machines {
		total += p.Spec.billedTime(max(0, now.Sub(m.RequestedAt)))
	}
	return total
}

// Desired returns the pool's demand within its minimum and maximum.
func (p *Pool) Desired() int { return min(max(p.Status.Demand, p.Spec.Min), p.Spec.Max) }

// MachineCounts counts the machines of a pool by their status.
type MachineCounts struct {
	Starting, Busy, Idle, Stopping int
	OldestRequest                  time.Time // of the starting machines
}

// CountMachines counts the machines of a pool. For an external pool, it counts the workers.
func (s *State) CountMachines(p *Pool) (c MachineCounts) {
	addWorker := func(n *Node) {
		if n.Placed > 0 {
			c.Busy++
		} else {
			c.Idle++
		}
	}
	for _, m := range p.Machines {
		token, ok := s.WorkerToken(m.Token)
		if !ok {
			c.Stopping++
		} else if n, joined := s.Node(token.UsedBy); joined {
			addWorker(n)
		} else if token.HadJob {
			c.Stopping++
		} else {
			c.Starting++
			c.OldestRequest = cmp.Or(c.OldestRequest, m.RequestedAt)
		}
	}
	if p.Spec.External {
		for n := range s.Nodes() {
			if n.Worker == nil {
				continue
			}
			if token, ok := s.WorkerToken(n.Worker.Token); ok && token.Name == p.Spec.Name {
				addWorker(n)
			}
		}
	}
	return c
}

// Pools returns the pools in the order of the leader's configuration, followed by the removed ones.
func (s *State) Pools() []*Pool { return s.pools }

// withPools yields nodes, and then Pool.Node of each pool that gets new machines. A pool counts as a node that is down,
// so that a rule does not depend on whether the pool has a machine at the moment.
func (s *State) withPools(nodes iter.Seq[*Node]) iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for n := range nodes {
			if !yield(n) {
				return
			}
		}
		for _, p := range s.pools {
			if n := p.Node(); n != nil && !yield(n) {
				return
			}
		}
	}
}

// verifyPools checks that the token of each machine has a record, without which nothing would destroy the machine.
func (s *State) verifyPools() error {
	poolOf := make(map[string]string) // by token ID
	for _, p := range s.pools {
		for _, m := range p.Machines {
			poolOf[m.Token] = p.Spec.Name
		}
	}
	for t := range s.WorkerTokens() {
		if t.Pool != poolOf[t.ID()] {
			return fmt.Errorf("worker token %s is not that of a machine of pool %q", t.Name, t.Pool)
		}
	}
	return nil
}
