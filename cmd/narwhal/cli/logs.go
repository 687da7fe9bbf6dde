package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

func logsCommand() *cobra.Command {
	var r remote
	var follow bool
	var attempt int
	cmd := &cobra.Command{
		Use:   "logs JOB | BUILD…",
		Short: "Print the logs of jobs or builds",
		Long: `Print the logs of jobs, or of all jobs in a build.

With --follow, stream the logs until all jobs have finished. When there are
several jobs, each line starts with the job's name. If the node that serves the
stream fails, another node continues with the next line.`,
		Example: `# Print what job 42.1 has logged so far
narwhal logs 42.1

# Stream all jobs of build 42
narwhal logs -f 42

# Find out where a job spends its time
narwhal logs --timestamps 42.1

# Stream two jobs together
narwhal logs -f 42.1 43.2`,
		Args: cobra.MinimumNArgs(1),
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "stream new output until the jobs finish")
	cmd.Flags().BoolVar(&r.timestamps, "timestamps", false, "start each line with the time at which it was logged, in UTC")
	cmd.Flags().IntVar(&attempt, "attempt", 0, "attempt number of a single job, starting at 1 (default: the latest)")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		targets, err := parseLogTargets(args)
		switch {
		case err != nil:
			return err
		case attempt < 0:
			return exit.Misuse("--attempt %d: want 1 or more", attempt)
		case attempt != 0 && (len(targets) > 1 || targets[0].job == fsm.JobID{}):
			return exit.Misuse("--attempt requires a single job, such as %d.1", targets[0].build)
		case follow:
			return r.follow(ctx, targets, attempt)
		}
		return readEach(ctx, targets, func(target logTarget) error {
			return r.readLogs(ctx, target, attempt, len(targets) > 1)
		})
	}))
}

// readEach calls read for each item and returns the distinct errors, so that one incomplete log does not hide the
// others. It stops early if ctx is done or no node is reachable.
func readEach[T any](ctx context.Context, items []T, read func(T) error) error {
	var errs []error
	for _, item := range items {
		err := read(item)
		if err == nil {
			continue
		}
		if !slices.ContainsFunc(errs, func(earlier error) bool { return earlier.Error() == err.Error() }) {
			errs = append(errs, err)
		}
		if ctx.Err() != nil || errors.Is(err, client.ErrUnreachable) {
			break
		}
	}
	return errors.Join(errs...)
}

// logTarget selects the logs of one job, or of all jobs of a build.
type logTarget struct {
	build fsm.BuildID
	job   fsm.JobID // zero for all jobs
}

func parseLogTargets(args []string) ([]logTarget, error) {
	var list []logTarget
	for _, arg := range args {
		if !strings.Contains(arg, ".") {
			id, err := parseBuild(arg)
			if err != nil {
				return nil, err
			}
			list = append(list, logTarget{build: id})
			continue
		}
		id, err := fsm.ParseJobID(arg)
		if err != nil {
			return nil, exit.Misuse("%w", err)
		}
		list = append(list, logTarget{id.Build, id})
	}
	return list, nil
}

// readLogs prints the existing logs of a target. The jobs of a build are printed one after another.
func (r *remote) readLogs(ctx context.Context, target logTarget, attempt int, several bool) error {
	if target.job != (fsm.JobID{}) {
		if several {
			r.infof("job %s:", target.job)
		}
		return r.readLog(ctx, target.job, attempt)
	}
	b, err := r.client.Build(ctx, target.build)
	if err != nil {
		return err
	}
	return readEach(ctx, b.Jobs, func(j api.Job) error {
		if j.Kind == fsm.KindPlan && len(b.Jobs) > 1 || len(j.Attempts) == 0 {
			return nil
		}
		r.infof("job %s (%s): %s", j.ID, j.Name, jobStatus(&j))
		return r.readLog(ctx, j.ID, 0)
	})
}

func (r *remote) readLog(ctx context.Context, id fsm.JobID, attempt int) error {
	switch {
	case r.json:
		return r.client.ReadLogLines(ctx, id, attempt, r.out)
	case r.tmpl != nil || r.timestamps:
		return r.client.ReadLogLines(ctx, id, attempt, &lineSplitter{handle: func(line []byte) error {
			var l api.LogLine
			if err := json.Unmarshal(line, &l); err != nil {
				return fmt.Errorf("read log of job %s: %w", id, err)
			}
			if r.tmpl != nil {
				return r.printLogLine(id, &l)
			}
			_, err := fmt.Fprintln(r.out, r.timestamp(&l)+r.out.Text(l.Text))
			return err
		}})
	}
	out := &lineEndTracker{to: r.out}
	if r.out.Width > 0 {
		out.to = &lineSplitter{handle: func(line []byte) error {
			_, err := fmt.Fprintln(r.out, r.out.Text(string(line)))
			return err
		}}
	}
	err := r.client.ReadLog(ctx, id, attempt, out)
	if out.unfinished { // a running step has paused in the middle of a line
		fmt.Fprintln(out)
	}
	return err
}

// timestamp returns the prefix that --timestamps adds to a line. It is blank for a line without a time.
func (r *remote) timestamp(line *api.LogLine) string {
	const layout = "2006-01-02T15:04:05.000Z "
	switch {
	case !r.timestamps:
		return ""
	case line.Time.IsZero():
		return strings.Repeat(" ", len(layout))
	}
	return line.Time.UTC().Format(layout)
}

// lineEndTracker is a writer that records whether the text written through it ends in the middle of a line.
type lineEndTracker struct {
	to         io.Writer
	unfinished bool
}

// Write implements io.Writer.
func (l *lineEndTracker) Write(p []byte) (int, error) {
	if len(p) > 0 {
		l.unfinished = p[len(p)-1] != '\n'
	}
	return l.to.Write(p)
}

// lineSplitter is a writer that calls handle for each complete line.
type lineSplitter struct {
	partial []byte
	handle  func(line []byte) error
}

// Write implements io.Writer.
func (l *lineSplitter) Write(p []byte) (int, error) {
	l.partial = append(l.partial, p...)
	for {
		line, rest, complete := bytes.Cut(l.partial, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		if err := l.handle(line); err != nil {
			return 0, err
		}
		l.partial = rest
	}
}

// followJob streams a job's log, with tag before each line. If printOutcome is set, it then prints the job's result.
// It returns the number of the last attempt that it has streamed.
func (w *watcher) followJob(ctx context.Context, id fsm.JobID, attempt int, tag string, printOutcome bool) (last int, err error) {
	err = w.client.FollowLog(ctx, id, attempt, func(e client.LogEvent) error {
		if e.End != nil {
			last = e.End.Attempt
		}
		switch {
		case e.Line != nil && w.machineReadable():
			return w.printLogLine(id, e.Line)
		case e.Line != nil:
			from := terminal.Source{Job: id.String(), Attempt: e.Line.Attempt, Step: e.Line.Step}
			return w.log.Print(from, tag+w.timestamp(e.Line), e.Line.Text, e.Line.Partial)
		case e.Problem != nil:
			w.infof("job %s: %s", id, e.Problem.Detail)
		case e.Status != nil && e.Status.Cause == fsm.CauseNodeLost:
			w.infof("job %s, attempt %d %s", id, e.Status.Attempt,
				statustext.Of(e.Status.Status, e.Status.Cause, e.Status.Reason))
		case e.End != nil && printOutcome:
			w.infof("job %s %s", id, terminal.Plain(statustext.Of(e.End.Status, e.End.Cause, e.End.Reason)))
		}
		return nil
	})
	return last, err
}

func (r *remote) printLogLine(id fsm.JobID, line *api.LogLine) error {
	return r.printLine(struct {
		Job fsm.JobID `json:"job"`
		*api.LogLine
	}{id, line})
}
