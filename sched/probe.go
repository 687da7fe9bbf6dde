package sched

import (
	"context"
	"sync"
	"time"
)

// probeHosts probes the hosts of silent nodes until the term ends. This distinguishes a stopped narwhal process,
// whose containers keep running, from a host that is down.
func (d *Dispatcher) probeHosts(ctx context.Context, t *term) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tick := time.NewTicker(max(d.cfg.Lost/8, time.Millisecond)) // a new leader may have only a quarter of a lease left
	defer tick.Stop()
	for {
		t.mu.Lock()
		absent := t.leases.ToProbe(d.cfg.Now())
		t.mu.Unlock()
		var probes sync.WaitGroup
		for _, id := range absent {
			probes.Go(func() {
				if reachable, refused := d.cfg.Knock(ctx, id); reachable {
					t.mu.Lock()
					defer t.mu.Unlock()
					t.leases.ObserveProbe(id, refused, d.cfg.Now())
				}
			})
		}
		probes.Wait()
		select {
		case <-tick.C:
		case <-t.done:
			return
		}
	}
}
