package ratelimit

import (
	"strconv"
	"testing"
	"time"
)

const maxKeys = 10_000

func TestLimiter(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	l := New(Config{Events: 10, Period: time.Minute, MaxKeys: maxKeys, Now: func() time.Time { return now }})
	take := func(key string, want bool) time.Duration {
		t.Helper()
		delay := l.Take(key)
		if (delay == 0) != want {
			t.Errorf("Take(%q) at %s = %s, want allowed = %v", key, now.Format(time.TimeOnly), delay, want)
		}
		return delay
	}
	for range 10 {
		take("a", true)
	}
	delay := take("a", false)
	take("b", true) // each key has its own bucket
	now = now.Add(delay - 1)
	take("a", false)
	now = now.Add(1)
	take("a", true)
	take("a", false) // only one token was refilled
	if l.Delay("a") == 0 {
		t.Error("Delay = 0 for a key over its limit")
	}
	for range 20 {
		if l.Delay("b") != 0 {
			t.Fatal("Delay counted an event")
		}
	}
	now = now.Add(time.Minute)
	for range 10 {
		take("a", true)
	}
	if New(Config{Period: time.Minute, Now: time.Now}).Take("a") != 0 {
		t.Error("a limiter without a limit rejected an event")
	}
}

// TestDelayIsExact checks that floating-point errors never make a caller wait longer than it was told to.
func TestDelayIsExact(t *testing.T) {
	for _, events := range []int{1, 3, 7, 60, 1000} {
		now := time.Unix(1_800_000_000, 0)
		l := New(Config{Events: events, Period: time.Minute, MaxKeys: 1, Now: func() time.Time { return now }})
		for i := range 5 * events {
			now = now.Add(l.Delay("a"))
			if delay := l.Take("a"); delay != 0 {
				t.Fatalf("%d per minute: event %d must wait another %s", events, i, delay)
			}
		}
	}
}

// TestLimiterIsBounded floods the limiter with keys. Memory must stay bounded, existing keys must keep their own
// bucket, and the space must be reclaimed later.
func TestLimiterIsBounded(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	l := New(Config{Events: 2, Period: time.Minute, MaxKeys: maxKeys, Now: func() time.Time { return now }})
	l.Take("first")
	rejected := 0
	for i := range 3 * maxKeys {
		if l.Take(strconv.Itoa(i)) > 0 {
			rejected++
		}
	}
	if len(l.buckets) > maxKeys+1 || rejected < maxKeys {
		t.Errorf("%d keys tracked, %d rejected", len(l.buckets), rejected)
	}
	if l.Take("first") != 0 || l.Take("first") == 0 {
		t.Error("an existing key lost its own bucket")
	}
	now = now.Add(2 * time.Minute)
	if l.Take("late") != 0 || len(l.buckets) > 1 {
		t.Errorf("%d keys tracked after the flood, want 1", len(l.buckets))
	}
}

func TestAllowOverflow(t *testing.T) {
	l := New(Config{Events: 1, Period: time.Hour, MaxKeys: 1, AllowOverflow: true, Now: time.Now})
	if l.Take("first") != 0 || l.Take("first") == 0 {
		t.Error("a tracked key was not limited")
	}
	for range 2 {
		if l.Take("second") != 0 || len(l.buckets) != 1 {
			t.Error("a key beyond MaxKeys was limited or tracked")
		}
	}
}
