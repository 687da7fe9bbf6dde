package netns

import (
	"context"
	"errors"
	"log/slog"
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
