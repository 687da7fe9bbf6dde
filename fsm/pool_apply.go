package fsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// SetPools replaces the specifications of all pools. If a pool's machines no longer match it, the idle ones are retired
// and the others are drained.
type SetPools struct {
	Pools []PoolSpec `json:"pools,omitempty"`
}

// ChangePool changes the status or one machine of a pool. One of the fields after Pool is set.
type ChangePool struct {
	Pool string `json:"pool"`

	Status *PoolStatus `json:"status,omitempty"`
	// Add records the machine of this name, unless it is known. If Digest is set, it also adds the machine's token, and
	// fails with ErrNoRoom if the pool is at its maximum. Otherwise the machine is retired from the start.
	Add string `json:"add,omitempty"`
	// Retire revokes a machine's token. It fails with ErrNodeBusy if the machine has a job.
	Retire string `json:"retire,omitempty"`
	// Forget deletes the record of a retired machine.
	Forget string `json:"forget,omitempty"`

	Digest  []byte    `json:"digest,omitempty"`
	Expires time.Time `json:"expires,omitzero"` // of the token
}

func (tx *txn) setPools(c *SetPools) error {
	if tx.version < stateversion.Outcomes {
		return fmt.Errorf("%w: pools need state version %d", ErrVersionTooNew, stateversion.Outcomes)
	}
	var pools []*Pool
	for _, spec := range c.Pools {
		if err := spec.Validate(); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if err := tx.checkAllowVersion(spec.Allow); err != nil {
			return err
		}
		if poolIndex(pools, spec.Name) >= 0 {
			return fmt.Errorf("%w: two pools have the name %s", ErrInvalid, spec.Name)
		}

		p := &Pool{Spec: spec}
		tx.bindPool(p)
		pools = append(pools, p)
	}
	for _, old := range tx.pools {
		i := poolIndex(pools, old.Spec.Name)
		if i < 0 {
			if len(old.Machines) > 0 || old.PastTime > 0 || len(old.Renamed) > 0 { // the next leader may have the pool
				pools = append(pools, &Pool{
					Spec: old.Spec, Removed: true, Machines: old.Machines, PastTime: old.PastTime, Renamed: old.Renamed,
				})
			}
			continue
		}
		p := pools[i]
		p.Machines, p.PastTime = old.Machines, old.PastTime
		if p.Spec.sameMachines(&old.Spec) {
			p.Status = old.Status
		} else {
			tx.replaceMachines(old)
		}
	}
	tx.pools = pools
	tx.resizeQueued()
	return nil
}

func poolIndex(pools []*Pool, name string) int {
	return slices.IndexFunc(pools, func(p *Pool) bool { return p.Spec.Name == name })
}

func (p *Pool) machineIndex(name string) int {
	return slices.IndexFunc(p.Machines, func(m Machine) bool { return m.Name == name })
}

func (tx *txn) changePool(c *ChangePool) (err error) {
	i := poolIndex(tx.pools, c.Pool)
	if i < 0 {
		return fmt.Errorf("%w: no such pool: %s", ErrInvalid, c.Pool)
	}
	p := *tx.pools[i]
	switch {
	case c.Status != nil:
		p.Status = *c.Status
	case c.Add != "":
		err = tx.addMachine(&p, c)
	case c.Retire != "":
		if m := p.machineIndex(c.Retire); m >= 0 {
			err = tx.retireMachine(p.Machines[m])
		}
	default:
		err = tx.forgetMachine(&p, c.Forget)
	}
	if err == nil {
		tx.pools = slices.Clone(tx.pools)
		tx.pools[i] = &p
	}
	return err
}

func (tx *txn) addMachine(p *Pool, c *ChangePool) error {
	if p.machineIndex(c.Add) >= 0 {
		return nil
	}
	m := Machine{Name: c.Add, RequestedAt: tx.now}
	if c.Digest != nil {
		if p.Removed || len(p.Machines) >= p.Spec.Max {
			return fmt.Errorf("%w: pool %s is at its maximum", ErrNoRoom, p.Spec.Name)
		}
		token := p.token(c.Add, c.Digest)
		token.Expires = c.Expires
		if err := tx.addWorkerToken(*token); err != nil {
			return err
		}
		m.Token = token.ID()
	}
	p.Machines = append(slices.Clip(p.Machines), m)
	return nil
}

// retireMachine checks that a machine is idle and revokes its token in one step, so that no job is placed in between.
func (tx *txn) retireMachine(m Machine) error {
	token, ok := tx.workerTokens.Get([]byte(m.Token))
	if !ok {
		return nil
	}
	if n, ok := tx.nodes.Get([]byte(token.UsedBy)); ok && n.Placed > 0 {
		return ErrNodeBusy
	}
	tx.revokeWorkerToken(m.Token, "")
	return nil
}

func (tx *txn) forgetMachine(p *Pool, name string) error {
	i := p.machineIndex(name)
	if i < 0 {
		return nil
	}
	m := p.Machines[i]
	if _, ok := tx.workerTokens.Get([]byte(m.Token)); ok {
		return fmt.Errorf("%w: machine %s is not retired", ErrInvalid, name)
	}
	p.PastTime += p.Spec.billedTime(max(0, tx.now.Sub(tx.CorrectedTime(m.RequestedAt))))
	p.Machines = slices.Delete(slices.Clone(p.Machines), i, i+1)
	return nil
}

// replaceMachines ensures that no current machine of a pool gets another job.
func (tx *txn) replaceMachines(p *Pool) {
	for _, m := range p.Machines {
		if tx.retireMachine(m) != nil {
			token, _ := tx.workerTokens.Get([]byte(m.Token))
			_ = tx.drainNode(&DrainNode{Node: token.UsedBy, Drain: true, By: ByCluster}) // the node exists, as it has a job
		}
	}
}
