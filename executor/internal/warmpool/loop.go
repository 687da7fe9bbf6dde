package warmpool

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/pipeline"
)

const (
	createSlotTimeout = time.Minute
	dropRetryDelay    = 5 * time.Second
	dropSlotsTimeout  = 10 * time.Second
)

func newSlotID() string { return strings.ToLower(rand.Text()[:16]) }

// Use describes a job that has started and that could have used a warm container.
type Use struct {
	Key      Key
	Job      *pipeline.Job // only the image and the limits
	Ref      fsm.AttemptRef
	FromFork bool
}

// RecordUse records that a key is in use, and starts the pool's loop if necessary.
func (p *Pool) RecordUse(ctx context.Context, use Use) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cfg.PerKey == 0 || p.closed {
		return
	}
	p.countUse(use, time.Now())
	p.start(ctx)
}

// start starts the pool's loop, or wakes it up. The caller holds Pool.mu.
func (p *Pool) start(ctx context.Context) {
	if p.stop == nil && !p.closed {
		ctx, p.stop = context.WithCancel(context.WithoutCancel(ctx))
		p.loop.Go(func() { p.run(ctx) })
	}
	p.wake()
}

// Close stops the pool's loop, which then removes all slots that are not taken.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.stop != nil {
		p.stop()
	}
}

// CloseAndWait closes the pool and waits for its loop to finish.
func (p *Pool) CloseAndWait() {
	p.Close()
	p.loop.Wait()
}

// run is the pool's loop. It creates and removes slots, one at a time.
func (p *Pool) run(ctx context.Context) {
	defer p.dropUnusedSlots(p.cfg.Detach(ctx))
	defer p.saveHistory()
	for ctx.Err() == nil {
		drop, add, use, wait := p.next(time.Now())
		switch {
		case drop != nil:
			if err := p.Drop(ctx, drop); err != nil && ctx.Err() == nil {
				p.cfg.Log.Warn("cannot remove warm container; retrying", "slot", drop.ID, "error", err)
				backoff.Sleep(ctx, dropRetryDelay)
			}
		case add != nil:
			p.addSlot(ctx, add, use)
		default:
			p.saveHistory()
			timer := time.NewTimer(wait)
			select {
			case <-ctx.Done():
			case <-p.wakeup:
			case <-timer.C:
			}
			timer.Stop()
		}
	}
}

// addSlot creates a slot's container. If that fails, it discards the slot, and the pool does not retry until a job
// uses the image again.
func (p *Pool) addSlot(ctx context.Context, s *Slot, use usage) {
	start := time.Now()
	createCtx, cancel := context.WithTimeout(ctx, createSlotTimeout)
	err := p.cfg.Containers.Create(createCtx, s, use.job)
	cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		s.state = slotFree
		p.cfg.Log.Debug("created warm container", "image", s.Key.Image, "slot", s.ID, "took", time.Since(start))
		return
	}
	s.state = slotDiscarded
	if ctx.Err() == nil { // a shutdown must not erase the key from the history
		delete(p.uses, s.Key)
		p.unsaved = true
		p.cfg.Log.Warn("cannot create warm container", "image", s.Key.Image, "error", err)
	}
}

// Drop removes a slot's container. It also removes the slot's directory, unless an attempt has claimed the slot
// and now owns the directory.
func (p *Pool) Drop(ctx context.Context, s *Slot) error {
	if err := p.cfg.Containers.Remove(ctx, s); err != nil {
		return err
	}
	if s.dir == filepath.Join(p.cfg.Dir, s.ID) {
		if err := os.RemoveAll(s.dir); err != nil {
			return err
		}
	} else if err := RemoveFiles(s.dir); err != nil {
		return err
	}
	p.forget(s.ID)
	return nil
}

// dropUnusedSlots removes the slots when the pool closes. Taken slots belong to jobs and stay.
func (p *Pool) dropUnusedSlots(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, dropSlotsTimeout)
	defer cancel()
	p.mu.Lock()
	var list []*Slot
	for _, s := range p.slots {
		if s.state != slotTaken {
			s.state = slotDiscarded
			list = append(list, s)
		}
	}
	p.mu.Unlock()
	var drops sync.WaitGroup // a busy engine takes seconds to remove each container
	for _, s := range list {
		drops.Go(func() {
			if err := p.Drop(ctx, s); err != nil {
				p.cfg.Log.Warn("cannot remove warm container; leaving it to the next start", "slot", s.ID, "error", err)
			}
		})
	}
	drops.Wait()
	_ = os.Remove(p.cfg.Dir) // fails if a slot remains
}
