package sched

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/codepr/narwhal/link"
)

// A leader that was paused may have been replaced. It must not respond to a queued heartbeat, because that would
// renew the node's lease.
func TestPausedLeaderIgnoresHeartbeat(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		n.beat()
		f.clock.Store(int64(5 * time.Second))
		n.beats++
		n.send(&link.Up{Beat: &link.Beat{Seq: n.beats}})
		time.Sleep(pauseHoldoff + PauseTickInterval) // virtual time
		n.beats++
		n.send(&link.Up{Beat: &link.Beat{Seq: n.beats}})
		for {
			d := n.receive()
			if d.Beat == n.beats {
				return
			}
			if d.Beat != 0 {
				t.Fatal("the leader responded immediately after a pause")
			}
		}
	})
}

// offsetClock runs ahead of time.Now by the length of a simulated pause.
type offsetClock struct{ atomic.Int64 }

func (c *offsetClock) now() time.Time { return time.Now().Add(time.Duration(c.Load())) }
