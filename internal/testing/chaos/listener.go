package chaos

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// listener follows the log of a job while the faults go on, as people do.
type listener struct {
	job   fsm.JobID
	heard map[int][]string // what its step printed, by attempt
	gaps  bool             // it was told that a part can't be had
	err   error            // that ended it before the job's end
}

// listen follows a job's log to its end.
func (l *load) listen(ctx context.Context, job fsm.JobID) *listener {
	n := &listener{job: job, heard: make(map[int][]string)}
	l.listeners.Go(func() {
		var c *client.Client
		if c, n.err = l.anyNode(3 * time.Minute); n.err == nil {
			n.err = c.FollowLog(ctx, job, 0, n.hear)
		}
	})
	return n
}

func (n *listener) hear(e client.LogEvent) error {
	n.gaps = n.gaps || e.Problem != nil
	if e.Line != nil && strings.HasPrefix(e.Line.Text, "line ") {
		n.heard[e.Line.Attempt] = append(n.heard[e.Line.Attempt], e.Line.Text)
	}
	return nil
}

// whole reports whether it has heard an attempt that passed as its step has printed it,
// but for what it was told that it misses.
func (n *listener) whole(attempt int) bool {
	heard := n.heard[attempt]
	if n.gaps {
		return slices.IsSorted(heard) && len(slices.Compact(slices.Clone(heard))) == len(heard) // there are ten at most
	}
	return slices.Equal(heard, strings.Split(strings.TrimSpace(printed()), "\n"))
}

// runs is the first job of a build that runs steps, once it is planned.
func runs(b api.Build) (fsm.JobID, bool) {
	for _, j := range b.Jobs {
		if j.Kind == fsm.KindRun {
			return j.ID, true
		}
	}
	return fsm.JobID{}, false
}
