package access

import (
	"time"

	"github.com/codepr/narwhal/internal/lib/ratelimit"
)

// maxKeys bounds a Limiter's memory. Further keys share one allowance.
const maxKeys = 10_000

// Limiter limits the rate of events per key, such as a token or a client address. It is safe for concurrent use.
type Limiter struct{ keys *ratelimit.Limiter }

// NewLimiter returns a Limiter that allows each key the given number of events per period, which may all happen at
// once. Zero events means no limit.
func NewLimiter(events int, period time.Duration, now func() time.Time) *Limiter {
	return &Limiter{ratelimit.New(ratelimit.Config{Events: events, Period: period, MaxKeys: maxKeys, Now: now})}
}

// Take counts one event for key and returns 0. If key is over its limit, Take counts nothing and returns the time
// until the next event is allowed.
func (l *Limiter) Take(key string) (wait time.Duration) { return l.keys.Take(key) }

// Wait returns the time until Take would succeed for key. It neither blocks nor counts an event.
func (l *Limiter) Wait(key string) time.Duration { return l.keys.Delay(key) }
