package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// logFollower follows the log of a job during the faults, as a user would.
type logFollower struct {
	job   fsm.JobID
	lines map[int][]string // the step's output, by attempt
	trace []string         // every line and status that was received, for the report
	gaps  bool             // the server reported that a part is unavailable
	err   error            // set if following stopped before the job ended
}

// followLog follows a job's log in the background until the job ends.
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
	at := time.Now().Format("15:04:05.000")
	switch {
	case e.Line != nil:
		f.trace = append(f.trace, fmt.Sprintf("%s %d/%d %q", at, e.Line.Attempt, e.Line.Offset, e.Line.Text))
	case e.Status != nil: // each new connection starts with one
		f.trace = append(f.trace, fmt.Sprintf("%s %s on %s", at, e.Status.Status, e.Status.Node))
	}
	if e.Line != nil && strings.HasPrefix(e.Line.Text, "line ") {
		f.lines[e.Line.Attempt] = append(f.lines[e.Line.Attempt], e.Line.Text)
	}
	return nil
}

// complete reports whether the follower received all lines of a passed attempt, in order. If the server reported a
// gap, lines may be missing.
func (f *logFollower) complete(attempt int) bool {
	got := f.lines[attempt]
	if f.gaps {
		return slices.IsSorted(got) && len(slices.Compact(slices.Clone(got))) == len(got) // one-digit numbers sort as text
	}
	return slices.Equal(got, strings.Split(strings.TrimSpace(expectedOutput()), "\n"))
}

// firstRunJob returns the first job of a build that runs steps. It returns false if the build has not been planned.
func firstRunJob(b api.Build) (fsm.JobID, bool) {
	for _, j := range b.Jobs {
		if j.Kind == fsm.KindRun {
			return j.ID, true
		}
	}
	return fsm.JobID{}, false
}
