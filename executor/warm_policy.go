package executor

import (
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// trackStart records that a call of Start is in progress. Start must call done before it returns.
func (w *warmPool) trackStart() (done func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.starts++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.starts--
		w.wake()
	}
}

// jobStarted records the resources of a running attempt.
func (w *warmPool) jobStarted(t Task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[t.Ref] = t.Work.Spec.Resources
}

// jobFinished forgets an attempt whose containers no longer run.
func (w *warmPool) jobFinished(ref fsm.AttemptRef) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.running, ref)
	for id, s := range w.slots {
		if s.state == slotTaken && s.ref == ref {
			delete(w.slots, id)
		}
	}
	w.wake()
}

// full reports whether the running jobs have reserved all of the node's memory. CPU does not count: a warm container
// uses none, and a node whose CPUs are all reserved probably has queued jobs.
func (w *warmPool) full() bool {
	var memory int64
	for _, r := range w.running {
		memory += r.Memory
	}
	return w.capacity.Memory > 0 && memory >= w.capacity.Memory
}

// Stock enables or disables warm containers. The caller disables them while the host is short of resources.
// Unclaimed warm containers are then removed, and no new ones are created. Neither are package images, and no images
// are pulled for later jobs.
func (d *Docker) Stock(enabled bool) {
	d.store.SetLowSpace(!enabled)
	d.warm.mu.Lock()
	defer d.warm.mu.Unlock()
	d.warm.disabled = !enabled
	d.warm.wake()
}

// next decides the pool's next action: remove the slot drop, or create the slot add from use. If both are nil, the
// loop sleeps for wait or until it is woken up.
func (w *warmPool) next(now time.Time) (drop, add *slot, use warmUse, wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	wait = w.expireUses(now)
	keys := w.keysByUse()
	missing := w.targets(keys, now)
	for _, s := range w.slots {
		left := s.created.Add(maxSlotAge).Sub(now)
		switch {
		case s.state == slotDiscarded, s.state == slotFree && (missing[s.key] == 0 || w.disabled || left <= 0):
			s.state = slotDiscarded
			return s, nil, use, 0
		case s.state == slotFree:
			missing[s.key]--
			wait = min(wait, left)
		}
	}
	if w.disabled || w.full() {
		return nil, nil, use, wait // the loop is woken up when a job ends
	}
	for _, key := range keys {
		// A starting job has priority at the engine, except in a burst, during which some job may always be starting.
		if use = w.uses[key]; missing[key] > 0 && (w.starts == 0 || use.extra(now) > 0) {
			id := newSlotID()
			add = &slot{id: id, key: key, dir: filepath.Join(w.dir, id), state: slotCreating, created: now}
			w.slots[id] = add
			return nil, add, use, 0
		}
	}
	return nil, nil, warmUse{}, wait
}

// forgetImage makes the pool remove the warm containers of an image, and create no more.
func (w *warmPool) forgetImage(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key := range w.uses {
		if key.image == id {
			delete(w.uses, key)
			w.unsaved = true
			w.wake()
		}
	}
}
