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
type logFollower struct {
	job   fsm.JobID
	lines map[int][]string // what its step printed, by attempt
	gaps  bool             // it was told that a part can't be had
	err   error            // that ended it before the job's end
}

// listen follows a job's log to its end.
func (l *load) followLog(ctx context.Context, job fsm.JobID) *logFollower {
	f := &logFollower{job: job, lines: make(map[int][]string)}
	l.followers.Go(func() {
		var c *client.Client
		if c, f.err = l.newClient(3 * time.Minute); f.err == nil {
			f.err = c.FollowLog(ctx, job, 0, f.handleEvent)
		}
	})
	return f
}

func (f *logFollower) handleEvent(e client.LogEvent) error {
	f.gaps = f.gaps || e.Problem != nil
	if e.Line != nil && strings.HasPrefix(e.Line.Text, "line ") {
		f.lines[e.Line.Attempt] = append(f.lines[e.Line.Attempt], e.Line.Text)
	}
	return nil
}

// whole reports whether it has heard an attempt that passed as its step has printed it,
// but for what it was told that it misses.
func (f *logFollower) complete(attempt int) bool {
	got := f.lines[attempt]
	if f.gaps {
		return slices.IsSorted(got) && len(slices.Compact(slices.Clone(got))) == len(got) // there are ten at most
	}
	return slices.Equal(got, strings.Split(strings.TrimSpace(expectedOutput()), "\n"))
}

// runs is the first job of a build that runs steps, once it is planned.
func firstRunJob(b api.Build) (fsm.JobID, bool) {
	for _, j := range b.Jobs {
		if j.Kind == fsm.KindRun {
			return j.ID, true
		}
	}
	return fsm.JobID{}, false
}
