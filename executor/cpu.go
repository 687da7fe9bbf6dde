package executor

// This file decides how much CPU an attempt gets. Its weight is proportional to its reservation. A job with an explicit
// "cpu" also has that as its limit. Any other job bursts: it has a limit only if the node offers part of its host.

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/pipeline"
)

// minCPU is the lowest limit that the engine accepts, in milli-CPU.
const minCPU = 10

// cpuCapacity holds a node's CPUs, in milli-CPU.
type cpuCapacity struct {
	host  int64
	offer int64 // 0 means the whole host
}

// partial reports whether the node offers fewer CPUs than its host has.
func (c cpuCapacity) partial() bool { return c.offer > 0 && c.offer < c.host }

// limit returns the limit with which a job starts, or 0 for none.
func (c cpuCapacity) limit(spec *pipeline.Job) int64 {
	switch {
	case !spec.CPUBurst:
		return max(min(spec.Resources.CPU, c.host), minCPU) // the engine rejects more CPUs than it has
	case c.partial():
		return max(c.offer, minCPU)
	}
	return 0
}

// shares returns a job's weight in the unit of cgroup v1. It is a quarter of the usual weight, so that narwhal has
// priority over its builds.
func (c cpuCapacity) shares(spec *pipeline.Job) int64 {
	return min(max(min(spec.Resources.CPU, c.host)/4, 2), 262144)
}

// cpuBudget divides the unreserved CPUs of a partial node among its bursting attempts, so that the limits of all
// attempts add up to the offer. One quota on a common cgroup would let a bursting attempt use up the reservations of
// the others, because weights have no effect while the host has idle cores.
type cpuBudget struct {
	mu       sync.Mutex
	attempts map[fsm.AttemptRef]*budgetEntry
}

type budgetEntry struct {
	spec    *pipeline.Job
	changed chan struct{} // receives a value when an attempt is added or removed
}

// set adds an attempt, or removes it if e is nil.
func (b *cpuBudget) set(ref fsm.AttemptRef, e *budgetEntry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.attempts == nil {
		b.attempts = make(map[fsm.AttemptRef]*budgetEntry)
	}
	if b.attempts[ref] = e; e == nil {
		delete(b.attempts, ref)
	}
	for _, other := range b.attempts {
		select {
		case other.changed <- struct{}{}:
		default:
		}
	}
}

// limit returns a bursting job's reservation plus its proportional part of the unreserved CPUs.
func (b *cpuBudget) limit(offer int64, spec *pipeline.Job) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	unreserved, bursting := offer, int64(0)
	for _, e := range b.attempts {
		unreserved -= e.spec.Resources.CPU
		if e.spec.CPUBurst {
			bursting += e.spec.Resources.CPU
		}
	}
	own := spec.Resources.CPU
	return max(min(own+max(unreserved, 0)*own/max(bursting, 1), offer), minCPU)
}

// track counts a running attempt until ctx ends. If the attempt bursts, track calls setLimit at first and whenever its
// limit changes. It does nothing if the node offers its whole host.
func (b *cpuBudget) track(ctx context.Context, c cpuCapacity, t Task, log *slog.Logger, setLimit func(int64) error) {
	spec := t.Work.Spec
	if !c.partial() || spec == nil {
		return
	}
	e := &budgetEntry{spec: spec, changed: make(chan struct{}, 1)}
	b.set(t.Ref, e)
	defer b.set(t.Ref, nil)
	for current := int64(0); ctx.Err() == nil; {
		if limit := b.limit(c.offer, spec); spec.CPUBurst && limit != current {
			if err := setLimit(limit); err != nil {
				log.Debug("cannot change the CPU limit; retrying", "attempt", t.Ref.String(), "error", err)
				current = 0
				backoff.Sleep(ctx, maxRetryDelay)
				continue
			}
			current = limit
		}
		select {
		case <-ctx.Done():
		case <-e.changed:
		}
	}
}

func (d *Docker) cpuCapacity(engine Engine) cpuCapacity {
	return cpuCapacity{host: engine.CPU, offer: d.cfg.Offer.CPU}
}

// trackCPU keeps the attempt in the node's CPU budget until ctx ends.
func (r *dockerRun) trackCPU(ctx context.Context) {
	var engine Engine
	err := r.d.retry(ctx, "query the engine", func() (err error) {
		engine, err = r.d.engine(ctx)
		return err
	})
	if err != nil || !engine.CPULimit {
		return
	}
	cpus, group := r.d.cpuCapacity(engine), r.d.attemptCgroup(r.t.Ref)
	r.correctWeight(ctx, cpus)
	r.d.cpuBudget.track(ctx, cpus, r.t, r.d.log, func(limit int64) error {
		if r.d.cgroups.exists(group) {
			return r.d.applyLimits(ctx, group, limits{cpu: limit})
		}
		defer r.correctWeight(ctx, cpus) // an update of the container may reset the weight
		return r.limitContainers(ctx, limit)
	})
}

// limitContainers sets the CPU limit of each of the attempt's running containers.
func (r *dockerRun) limitContainers(ctx context.Context, limit int64) error {
	found := []container.Summary{{ID: r.id}} // a warm container lacks the attempt's labels
	if hasSidecars(r.t) {
		listed, err := r.d.api.ContainerList(ctx, client.ContainerListOptions{
			Filters: r.d.scope.AttemptFilter(r.t.Ref),
		})
		if err != nil {
			return fmt.Errorf("list containers: %w", err)
		}
		found = listed.Items
	}
	update := client.ContainerUpdateOptions{Resources: &container.Resources{NanoCPUs: limit * 1e6}}
	for _, c := range found {
		// Status 404 means that the container is gone, or that the engine is a Podman that cannot change limits.
		if _, err := r.d.api.ContainerUpdate(ctx, c.ID, update); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("update container %.12s: %w", c.ID, err)
		}
	}
	return nil
}
