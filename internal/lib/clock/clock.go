// Package clock protects a node from a wrong wall clock. It provides two times: Now follows the majority of the voters,
// and Settled also ignores recent jumps forward. Dates come from the first, and deletions by age use the second.
//
// Invariant: Settled is never after Now or after the host's clock.
//
// Start reading at Clock.
package clock

import (
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// tolerance is how far two clocks may differ and still agree.
	tolerance = 30 * time.Second
	// sampleLifetime is how long the last reading of a voter's clock counts.
	sampleLifetime = 5 * time.Minute
)

// Clock compares the host's clock with those of the voters, and with its own past. It is safe for concurrent use.
type Clock struct {
	self   string
	path   string
	wall   func() time.Time
	uptime func() time.Duration // monotonic

	mu      sync.Mutex
	voters  []string
	samples map[string]sample
	history history
	updated time.Duration // the uptime to which history refers
}

// sample is a reading of another node's clock. It advances with the uptime, so a local step shows at once.
type sample struct {
	time   time.Time
	uptime time.Duration
}

// Open returns the clock of the node self. It continues from the file that Save has written to path, if any.
func Open(path, self string) *Clock {
	start := time.Now()
	return &Clock{
		self: self, path: path, wall: time.Now, uptime: func() time.Duration { return time.Since(start) },
		samples: make(map[string]sample), history: readHistory(path),
	}
}

// SetVoters sets the nodes whose majority decides, including those that are down.
func (c *Clock) SetVoters(ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.voters = slices.Sorted(slices.Values(ids))
	maps.DeleteFunc(c.samples, func(id string, _ sample) bool { return !slices.Contains(ids, id) })
}

// Observe records the time that another node's host shows now.
func (c *Clock) Observe(id string, shown time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.samples[id] = sample{shown.Round(0), c.uptime()}
}

// Now returns the host's time, or that of the majority if the host disagrees with it.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()

	own := c.wall()
	if offset := c.offset(c.self, own); offset != 0 {
		return own.Round(0).Add(-offset)
	}
	return own
}

// Offset returns how far a node's clock is ahead of the majority. It is 0 if they agree, or if either is unknown.
func (c *Clock) Offset(id string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()

	return c.offset(id, c.wall())
}

// Differs reports whether a node's clock is known to disagree with this host's, even if no majority decides.
func (c *Clock) Differs(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	own := c.wall()
	shown, ok := c.read(id, own)
	return ok && shown.Sub(own).Abs() > tolerance
}

func (c *Clock) offset(id string, own time.Time) time.Duration {
	shown, ok := c.read(id, own)
	if !ok || c.hasMajority(shown, own) {
		return 0
	}

	for _, voter := range c.voters {
		if other, ok := c.read(voter, own); ok && c.hasMajority(other, own) {
			return shown.Sub(other)
		}
	}
	return 0
}

func (c *Clock) hasMajority(t, own time.Time) bool {
	agreeing := 0
	for _, voter := range c.voters {
		if other, ok := c.read(voter, own); ok && t.Sub(other).Abs() <= tolerance {
			agreeing++
		}
	}
	return agreeing > len(c.voters)/2
}

// read returns what a node's clock shows when this host's shows own.
func (c *Clock) read(id string, own time.Time) (shown time.Time, ok bool) {
	if id == c.self {
		return own, true
	}

	s, ok := c.samples[id]
	age := c.uptime() - s.uptime
	return s.time.Add(age), ok && age < sampleLifetime
}
