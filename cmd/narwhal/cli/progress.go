package cli

import (
	"cmp"
	"io"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// progress is a reader that shows the number of bytes transferred on the live line.
type progress struct {
	io.ReadCloser
	live *terminal.Live
	verb string // "sent" or "received"
	size int64  // 0 if unknown
	done int64
}

// Read implements io.Reader.
func (p *progress) Read(b []byte) (int, error) {
	n, err := p.ReadCloser.Read(b)
	p.done += int64(n)
	if p.size > 0 {
		p.live.Set("%s %s %s of %s", p.verb, terminal.Bar(p.done, p.size), display.Bytes(p.done), display.Bytes(p.size))
	} else {
		p.live.Set("%s %s", p.verb, display.Bytes(p.done))
	}
	return n, err
}

// showBuildProgress shows the number of finished jobs and the names of the running ones on the live line.
func (r *remote) showBuildProgress(b api.Build) {
	finished, total := 0, 0
	var running []string
	for _, j := range b.Jobs {
		if j.Kind == fsm.KindPlan && len(b.Jobs) > 1 {
			continue
		}
		total++
		switch {
		case j.Status.Terminal():
			finished++
		case j.Status.Placed():
			running = append(running, j.Name)
		}
	}
	r.live.Set("build %d %s %s %d of %d jobs finished, %s: %s",
		b.ID, cmp.Or(b.Outcome, b.Status), terminal.Bar(int64(finished), int64(total)), finished, total,
		terminal.Age(b.CreatedAt), strings.Join(running, ", "))
}
