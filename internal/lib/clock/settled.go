package clock

import (
	"encoding/json"
	"os"
	"time"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

const (
	// SaveInterval is how often the owner of a Clock must call Save.
	SaveInterval = 5 * time.Minute
	// minJump is the smallest step forward that is a jump. A node cannot tell its own downtime from a step.
	minJump = 3 * SaveInterval
	// period is the uptime for which a jump is ignored at least. It is ignored for at most twice as long.
	period = 24 * time.Hour
)

// history holds the time as it would be without the jumps forward since the start of the last two periods.
type history struct {
	Previous time.Time     `json:"previous"`
	Current  time.Time     `json:"current"`
	Elapsed  time.Duration `json:"elapsed"` // of the current period
}

func readHistory(path string) (h history) {
	data, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(data, &h) != nil {
		return history{} // as at the first start
	}
	return h
}

// advance adds uptime, after which the clock shows now.
func (h *history) advance(uptime time.Duration, now time.Time) {
	follow := func(last time.Time) time.Time {
		if expected := last.Add(uptime); !last.IsZero() && now.Sub(expected) >= minJump {
			return expected
		}
		return now
	}

	h.Previous = follow(h.Previous)
	h.Current = follow(h.Current)
	h.Elapsed += uptime

	if h.Elapsed >= period {
		*h = history{Previous: h.Current, Current: now}
	}
}

// Settled returns the time with which to decide whether something is old enough to delete. It follows a jump forward
// only after a day or two of uptime. For a nil Clock, it is the host's time.
func (c *Clock) Settled() time.Time {
	if c == nil {
		return time.Now()
	}
	return c.update().Previous
}

// ContinueFrom sets the time of the node's last run, if that has saved none, as earlier releases do. Call it before any
// other method. A zero time has no effect.
func (c *Clock) ContinueFrom(last time.Time) {
	if c.history.Previous.IsZero() {
		c.history = history{Previous: last, Current: last}
	}
}

// Save stores the settled time, so that the next start notices a wrong clock.
func (c *Clock) Save() error {
	data, err := json.Marshal(c.update())
	if err != nil {
		return err
	}
	return atomicfile.Write(c.path, data)
}

func (c *Clock) update() history {
	c.mu.Lock()
	defer c.mu.Unlock()

	own := c.wall().Round(0)
	now := own.Add(-max(0, c.offset(c.self, own))) // a host that is behind has also dated its files too early

	uptime := c.uptime()
	c.history.advance(uptime-c.updated, now)
	c.updated = uptime
	return c.history
}
