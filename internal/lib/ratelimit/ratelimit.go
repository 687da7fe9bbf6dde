// Package ratelimit limits the rate of events per key, such as a token or an IP address, with bounded memory. Each key
// has its own token bucket.
package ratelimit

import (
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// overflowKey names the bucket that new keys share while the limiter is at Config.MaxKeys.
const overflowKey = ""

// Config configures a Limiter.
type Config struct {
	// Events is the number of events allowed per key and Period. They may all happen at once. Zero means no limit.
	Events int
	Period time.Duration

	// MaxKeys bounds the number of tracked keys. Further keys share one bucket, unless AllowOverflow is set.
	MaxKeys int
	// AllowOverflow exempts keys beyond MaxKeys from the limit, so that a flood of keys cannot lock out a new one.
	AllowOverflow bool

	// Now is the clock.
	Now func() time.Time
}

// Limiter is a rate limiter with one token bucket per key. It is safe for concurrent use.
type Limiter struct {
	cfg      Config
	interval time.Duration // time to refill one token; 0 means no limit

	mu        sync.Mutex
	buckets   map[string]*rate.Limiter // a missing key has a full bucket
	lastSweep time.Time
}

// New returns a Limiter.
func New(cfg Config) *Limiter {
	l := &Limiter{cfg: cfg, buckets: make(map[string]*rate.Limiter)}
	if cfg.Events > 0 {
		l.interval = cfg.Period / time.Duration(cfg.Events)
	}
	return l
}

// Take counts one event for key and returns 0. If key is over its limit, Take counts nothing and returns the time
// until the next event is allowed.
func (l *Limiter) Take(key string) time.Duration { return l.check(key, true) }

// Delay returns the time until Take would succeed for key. It counts nothing.
func (l *Limiter) Delay(key string) time.Duration { return l.check(key, false) }

func (l *Limiter) check(key string, count bool) time.Duration {
	if l.interval == 0 {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.cfg.Now()
	if l.buckets[key] == nil && !l.makeRoom(now) {
		if l.cfg.AllowOverflow {
			return 0
		}
		key = overflowKey
	}
	bucket := l.buckets[key]
	if bucket == nil {
		bucket = rate.NewLimiter(rate.Every(l.interval), l.cfg.Events)
	}
	// Tokens are floating-point numbers. Round, so that a caller that waits exactly this long succeeds.
	if delay := time.Duration(math.Round((1 - bucket.TokensAt(now)) * float64(l.interval))); delay > 0 {
		return delay
	}
	if count {
		bucket.ReserveN(now, 1)
		l.buckets[key] = bucket
	}
	return 0
}

// makeRoom reports whether another key can be tracked. At MaxKeys it deletes the buckets that have refilled, but at
// most once per period, so that a flood of new keys does not cost a full scan each.
func (l *Limiter) makeRoom(now time.Time) bool {
	if len(l.buckets) >= l.cfg.MaxKeys && now.Sub(l.lastSweep) >= l.cfg.Period {
		l.lastSweep = now
		for key, bucket := range l.buckets {
			if bucket.TokensAt(now) >= float64(l.cfg.Events) {
				delete(l.buckets, key)
			}
		}
	}
	return len(l.buckets) < l.cfg.MaxKeys
}
