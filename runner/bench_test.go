package runner

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

// instantExecutor is an executor whose jobs pass immediately.
type instantExecutor struct{ fakeExecutor }

type finishedRun struct{}

func (*instantExecutor) Start(context.Context, executor.Task) (executor.Run, error) {
	return finishedRun{}, nil
}

func (finishedRun) Wait(context.Context) (fsm.Outcome, error) {
	return fsm.Outcome{Status: fsm.Passed}, nil
}

func (finishedRun) Stop(context.Context, time.Duration) error { return nil }

func (finishedRun) Decide(context.Context, executor.Decision) error { return nil }

// BenchmarkAttempts measures the runner's overhead per attempt, from assignment to acknowledged outcome, with 64
// concurrent assignments and fsync enabled. Heartbeats are disabled, so a lost wakeup makes it hang.
func BenchmarkAttempts(b *testing.B) {
	l := newFakeLeader()
	r, err := New(Config{Dir: b.TempDir(), Node: fsm.Node{ID: "n1"}, Leader: l, Checkout: &fakeCheckout{}, Executor: &instantExecutor{},
		Log: slog.New(slog.DiscardHandler), Beat: time.Hour, Lease: 3 * time.Hour, Lost: 9 * time.Hour})
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := r.Run(ctx); err != nil {
			b.Error(err)
		}
	})
	b.ResetTimer()
	for i := 0; i < b.N; {
		l.mu.Lock()
		free := min(64-len(l.attempts), b.N-i)
		if l.changed == nil {
			l.changed = make(chan struct{})
		}
		changed := l.changed
		l.mu.Unlock()
		if free < 32 && free < b.N-i {
			<-changed
			continue
		}
		l.update(func() {
			l.index++
			for range free {
				i++
				l.attempts = append(l.attempts, job(ref(i, 1, i)))
			}
		})
	}
	for {
		l.mu.Lock()
		remaining, changed := len(l.attempts), l.changed
		l.mu.Unlock()
		if remaining == 0 {
			break
		}
		<-changed
	}
	b.StopTimer()
	cancel()
	wg.Wait()
}
