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

// full reports whether the running jobs use all of the node's CPU or memory capacity.
func (w *warmPool) full() bool {
	var cpu, memory int64
	for _, r := range w.running {
		cpu += r.CPU
		memory += r.Memory
	}
	return w.capacity.CPU > 0 && cpu >= w.capacity.CPU || w.capacity.Memory > 0 && memory >= w.capacity.Memory
}

// Stock enables or disables warm containers. The caller disables them while the host is short of resources.
// Unclaimed warm containers are then removed, and no new ones are created.
func (d *Docker) Stock(enabled bool) {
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
	free := make(map[warmKey]int)
	for _, s := range w.slots {
		_, used := w.uses[s.key]
		switch {
		case s.state == slotDiscarded, s.state == slotFree && (!used || w.disabled):
			s.state = slotDiscarded
			return s, nil, use, 0
		case s.state == slotFree:
			free[s.key]++
		}
	}
	if w.starts > 0 || w.disabled || w.full() {
		return nil, nil, use, wait // the loop is woken up when a Start returns or a job ends
	}
	key, oldest, total := w.rankKeys(free)
	use = w.uses[key]
	switch {
	case use.at.IsZero():
		return nil, nil, use, wait
	case total < maxWarm:
		id := newSlotID()
		add = &slot{id: id, key: key, dir: filepath.Join(w.dir, id), state: slotCreating}
		w.slots[id] = add
		return nil, add, use, 0
	}
	for _, s := range w.slots { // the pool is full: evict a slot to make room for a more recently used image
		if s.state == slotFree && s.key == oldest && w.uses[oldest].at.Before(use.at) {
			s.state = slotDiscarded
			return s, nil, use, 0
		}
	}
	return nil, nil, use, wait
}

// expireUses forgets the keys that have been idle for warmIdleTimeout. It returns the time until the next one
// expires.
func (w *warmPool) expireUses(now time.Time) time.Duration {
	next := warmIdleTimeout
	for key, u := range w.uses {
		if left := u.at.Add(warmIdleTimeout).Sub(now); left <= 0 {
			delete(w.uses, key)
		} else {
			next = min(next, left)
		}
	}
	return next
}

// rankKeys returns the most recently used key that has too few free slots, the least recently used key that has a
// free slot, and the total number of free slots.
func (w *warmPool) rankKeys(free map[warmKey]int) (want, oldest warmKey, total int) {
	for key, u := range w.uses {
		total += free[key]
		if free[key] < w.perKey && u.at.After(w.uses[want].at) {
			want = key
		}
		if free[key] > 0 && (oldest == warmKey{} || u.at.Before(w.uses[oldest].at)) {
			oldest = key
		}
	}
	return want, oldest, total
}
