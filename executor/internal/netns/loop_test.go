package netns

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
)

func newFailingPool() *Pool {
	return New(Config{
		Network: func(context.Context) (string, error) { return "", errors.New("the engine is too busy") },
		Detach:  context.WithoutCancel, Log: slog.New(slog.DiscardHandler),
	})
}

func TestNamespacesAreCreatedOneAtATime(t *testing.T) {
	p := newFailingPool()
	p.wanted = 2
	for round := range 2 {
		added := p.reserve()
		if added == nil || p.reserve() != nil {
			t.Fatalf("round %d: the pool has %d namespaces, want %d", round, len(p.byName), round+1)
		}
		added.state = free
	}
	if p.reserve() != nil {
		t.Error("the pool creates more namespaces than are wanted")
	}
}

func TestFailedCreationIsNotRepeatedAtOnce(t *testing.T) {
	p := newFailingPool()
	p.wanted = 1
	p.add(t.Context(), p.reserve())
	p.wanted = 1
	if p.reserve() != nil {
		t.Error("the pool creates another namespace")
	}
}

func TestJobInBurstWaitsForNewNamespace(t *testing.T) {
	requested, respond := make(chan struct{}), make(chan struct{})
	p := newFailingPool()
	fail := p.cfg.Network
	p.cfg.Network = func(ctx context.Context) (string, error) {
		close(requested)
		<-respond
		return fail(ctx)
	}
	p.stop = func() {} // the loop needs an engine

	if ns, _ := p.Take(t.Context(), "first"); ns != nil || len(p.byName) != 0 {
		t.Fatalf("a job that starts alone caused %d namespaces", len(p.byName))
	}

	ctx, cancel := context.WithCancel(t.Context())
	var second sync.WaitGroup
	second.Go(func() {
		if ns, _ := p.Take(ctx, "second"); ns != nil {
			t.Error("a canceled job got a namespace without a holder")
		}
	})
	<-requested
	cancel()
	second.Wait()
	close(respond)
	p.creations.Wait()

	if ns, _ := p.Take(t.Context(), "third"); ns != nil || len(p.inState(discarded)) != len(p.byName) {
		t.Error("the pool creates another namespace after a failure")
	}
}
