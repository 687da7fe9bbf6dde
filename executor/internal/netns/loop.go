package netns

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor/internal/label"
)

const (
	retryDelay    = 5 * time.Second
	engineTimeout = time.Minute
)

// start starts the pool's loop, or wakes it up. The caller holds p.mu.
func (p *Pool) start(ctx context.Context) {
	if p.stop == nil && !p.closed {
		ctx, p.stop = context.WithCancel(context.WithoutCancel(ctx))
		p.loop.Go(func() { p.run(ctx) })
	}
	p.Wake()
}

// Close stops the pool's loop, which then removes the holders that no container uses.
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

// run is the pool's loop. Holders are created in the background, so that they do not delay the reuse of others.
func (p *Pool) run(ctx context.Context) {
	for ctx.Err() == nil {
		wait, err := p.reconcile(p.cfg.Detach(ctx))
		if err != nil && ctx.Err() == nil {
			p.cfg.Log.Warn("cannot release network namespaces; retrying", "error", err)
			wait = retryDelay
		}
		if ns := p.reserve(); ns != nil {
			p.creations.Go(func() { p.add(ctx, ns) })
		}
		select {
		case <-ctx.Done():
		case <-p.wakeup:
		case <-time.After(wait):
		}
	}
	p.creations.Wait()
	if _, err := p.reconcile(p.cfg.Detach(ctx)); err != nil {
		p.cfg.Log.Warn("cannot remove namespace holders; leaving them to the next start", "error", err)
	}
}

// reserve adds a namespace without a holder if one is wanted and there is room, and otherwise returns nil. Holders are
// created one at a time, and not soon after a failure, because the engine is then probably busy with starting jobs.
func (p *Pool) reserve() *Namespace {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.hasRoom() {
		p.wanted = 0
	}
	if p.wanted == 0 || p.countCreating() > 0 {
		return nil
	}

	p.wanted--
	return p.newNamespace()
}

// countCreating returns the number of holders that are being created. The caller holds p.mu.
func (p *Pool) countCreating() (n int) {
	for _, ns := range p.byName {
		if ns.state == creating {
			n++
		}
	}
	return n
}

// hasRoom reports whether the pool may create a holder. The caller holds p.mu.
func (p *Pool) hasRoom() bool {
	off := p.disabled || p.unsupported || p.closed
	return !off && len(p.byName) < p.Limit && time.Since(p.failedAt) >= idleTimeout
}

// newNamespace adds a namespace without a holder. The caller holds p.mu.
func (p *Pool) newNamespace() *Namespace {
	suffix := strings.ToLower(rand.Text()[:16])
	ns := &Namespace{name: fmt.Sprintf("narwhal-%s-%s-%s", p.cfg.Scope.Node, label.RoleNetns, suffix), state: creating}
	p.byName[ns.name] = ns
	return ns
}

// add starts the holder of a reserved namespace.
func (p *Pool) add(ctx context.Context, ns *Namespace) {
	// Do not cancel the requests. The engine would complete them anyway, possibly after the cleanup.
	createCtx, cancel := context.WithTimeout(p.cfg.Detach(ctx), engineTimeout)
	defer cancel()
	err := p.startHolder(createCtx, ns)
	p.mu.Lock()
	defer p.mu.Unlock()
	ns.state, ns.freeSince = free, time.Now()
	p.changed.Broadcast()
	if err != nil {
		ns.state, p.failedAt = discarded, time.Now()
		p.unsupported = p.unsupported || errors.Is(err, errNotVisible)
		p.cfg.Log.Info("cannot create a network namespace for reuse", "error", err)
	}
	p.Wake()
}

// Sweep removes the holders of earlier processes, now or when their jobs have ended. containers lists those of the
// node. No later job gets such a namespace, because its scope is unknown.
func (p *Pool) Sweep(ctx context.Context, containers []container.Summary) error {
	p.mu.Lock()
	for _, c := range containers {
		if c.Labels[label.Role] != label.RoleNetns {
			continue
		}
		if name := c.Labels[label.Name]; p.byName[name] == nil {
			p.byName[name] = &Namespace{name: name, id: c.ID, state: used}
			p.start(ctx)
		}
	}
	p.mu.Unlock()
	_, err := p.reconcile(ctx)
	return errors.Join(err, p.removeUnusedImage(ctx))
}

// reconcile frees the namespaces in which the engine has no container, and removes the holders that have expired. It
// returns the time until the next one expires.
func (p *Pool) reconcile(ctx context.Context) (wait time.Duration, err error) {
	p.reconciling.Lock()
	defer p.reconciling.Unlock()
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	if err := p.freeUnused(ctx); err != nil {
		return 0, err
	}
	wait = p.discardExpired(time.Now())
	var removals errgroup.Group
	for _, ns := range p.inState(discarded) {
		removals.Go(func() error { return p.remove(ctx, ns) })
	}
	return wait, removals.Wait()
}

func (p *Pool) freeUnused(ctx context.Context) error {
	candidates := p.inState(used) // before the list, which then has all of their containers
	if len(candidates) == 0 {
		return nil
	}
	found, err := p.cfg.API.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: p.cfg.Scope.Filter()})
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ns := range candidates {
		joined := func(c container.Summary) bool { return c.HostConfig.NetworkMode == string(ns.Mode()) }
		if !slices.ContainsFunc(found.Items, joined) {
			ns.state, ns.freeSince = free, time.Now()
			p.changed.Broadcast()
		}
	}
	return nil
}

// discardExpired returns the time until the next free namespace expires.
func (p *Pool) discardExpired(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := time.Hour
	for _, ns := range p.byName {
		if ns.state != free { // the fields of a new namespace are set without the lock
			continue
		}
		if expiry := p.expiry(ns); expiry.After(now) {
			next = min(next, expiry.Sub(now))
		} else {
			ns.state = discarded
		}
	}
	return next
}

func (p *Pool) inState(s state) (list []*Namespace) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ns := range p.byName {
		if ns.state == s {
			list = append(list, ns)
		}
	}
	return list
}
