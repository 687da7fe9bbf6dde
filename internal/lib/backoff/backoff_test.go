package backoff

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayDoublesUpToMax(t *testing.T) {
	e := Exponential{First: time.Second, Max: 5 * time.Second}
	for i, seconds := range []time.Duration{1, 2, 4, 5, 5} {
		if got := e.Next(); got != seconds*time.Second {
			t.Errorf("delay %d = %v, want %v", i, got, seconds*time.Second)
		}
	}
	e.Reset()
	if got := e.Next(); got != time.Second {
		t.Errorf("delay after Reset = %v, want 1s", got)
	}
}

func TestWaitEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		e := Exponential{First: time.Second, Max: time.Minute}
		start := time.Now()
		if !e.Wait(ctx) || time.Since(start) != time.Second {
			t.Fatalf("first wait was interrupted or took %v, want 1s", time.Since(start))
		}
		if e.Wait(ctx) || time.Since(start) != 2*time.Second {
			t.Fatalf("second wait was not interrupted at the deadline: %v elapsed", time.Since(start))
		}
	})
}
