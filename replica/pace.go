package replica

import (
	"io"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// stint is how long a snapshot is written at a time while the cluster is busy, and how long
	// it gives way then: a node that is always busy ends it, too.
	stint = time.Millisecond
	// busyFor is how long after an entry more are expected: a build takes several.
	busyFor = 250 * time.Millisecond
)

// paced has who writes a snapshot give way while entries are applied, since those are waited for.
//
// A thread of lower priority would not do: while the kernel has it wait, it keeps one of the Go
// runtime's processors, and the garbage collector waits for it with all the others.
type paced struct {
	to    io.Writer
	state func() *fsm.State

	seen  *fsm.State
	busy  time.Time // until when
	began time.Time // this stint
}

func pace(to io.Writer, state func() *fsm.State) *paced {
	return &paced{to: to, state: state, seen: state(), began: time.Now()}
}

// Write implements io.Writer.
func (p *paced) Write(b []byte) (int, error) {
	if time.Since(p.began) >= stint {
		if s := p.state(); s != p.seen {
			p.seen, p.busy = s, time.Now().Add(busyFor)
		}
		if time.Now().Before(p.busy) {
			time.Sleep(stint)
		}
		p.began = time.Now()
	}
	return p.to.Write(b)
}
