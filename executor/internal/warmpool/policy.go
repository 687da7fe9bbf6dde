package warmpool

import (
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TrackStart records that a job is starting. The caller must call done when it has started or failed to.
func (p *Pool) TrackStart() (done func()) { return p.track(&p.starts) }

// TrackCreate records that a starting job is waiting only for the engine to create its container. The caller must call
// done when that has ended.
func (p *Pool) TrackCreate() (done func()) { return p.track(&p.creates) }

func (p *Pool) track(count *int) (done func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	*count++
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		*count--
		p.wake()
	}
}

// JobStarted records the resources of a running attempt.
func (p *Pool) JobStarted(ref fsm.AttemptRef, reserved pipeline.Resources) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running[ref] = reserved
}

// JobFinished forgets an attempt whose containers no longer run.
func (p *Pool) JobFinished(ref fsm.AttemptRef) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, ref)
	for id, s := range p.slots {
		if s.state == slotTaken && s.ref == ref {
			delete(p.slots, id)
		}
	}
	p.wake()
}

// full reports whether the running jobs have reserved all of the node's memory. CPU does not count: a warm container
// uses none, and a node whose CPUs are all reserved probably has queued jobs.
func (p *Pool) full() bool {
	var memory int64
	for _, r := range p.running {
		memory += r.Memory
	}
	return p.cfg.Memory > 0 && memory >= p.cfg.Memory
}

// SetEnabled enables or disables the pool. A disabled pool removes its free slots and creates none.
func (p *Pool) SetEnabled(enabled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disabled = !enabled
	p.wake()
}

// next decides the pool's next action: remove the slot drop, or create the slot add from use. If both are nil, the
// loop sleeps for wait or until it is woken up.
func (p *Pool) next(now time.Time) (drop, add *Slot, use usage, wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait = p.expireUses(now)
	keys := p.keysByUse()
	missing := p.targets(keys, now)
	for _, s := range p.slots {
		left := s.created.Add(maxSlotAge).Sub(now)
		switch {
		case s.state == slotDiscarded, s.state == slotFree && (missing[s.Key] == 0 || p.disabled || left <= 0):
			s.state = slotDiscarded
			return s, nil, use, 0
		case s.state == slotFree:
			missing[s.Key]--
			wait = min(wait, left)
		}
	}
	if p.disabled || p.full() || p.creates > 0 {
		return nil, nil, use, wait // the loop is woken up when a job has started or ended
	}
	for _, key := range keys {
		// In a burst, some job may always be pulling an image or waiting for a service.
		if use = p.uses[key]; missing[key] > 0 && (p.starts == 0 || use.extra(now) > 0) {
			id := newSlotID()
			add = &Slot{ID: id, Key: key, dir: filepath.Join(p.cfg.Dir, id), state: slotCreating, created: now}
			p.slots[id] = add
			return nil, add, use, 0
		}
	}
	return nil, nil, usage{}, wait
}

// ForgetImage makes the pool remove the warm containers of an image, and create no more.
func (p *Pool) ForgetImage(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key := range p.uses {
		if key.Image == id {
			delete(p.uses, key)
			p.unsaved = true
			p.wake()
		}
	}
}
