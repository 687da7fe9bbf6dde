package cli

import (
	"context"
	"errors"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

// watcher streams the logs of several jobs, with the job's name before each line.
type watcher struct {
	remote  // its streams accept whole lines from several goroutines
	log     *terminal.Log
	group   *errgroup.Group
	showIDs bool // put the job ID before the name, because several builds are followed

	mu       sync.Mutex
	followed map[fsm.JobID]*followedJob
}

// followedJob is a job whose log is streamed. A stream ends with its job, so a retry within the build needs further ones.
type followedJob struct {
	tag      string
	stopped  context.Context // of its streams
	stop     context.CancelCauseFunc
	attempts int // the highest number that the build has shown

	streaming sync.Mutex
	streamed  int // the number of the last attempt that was streamed
}

// result returns the error of one of the job's streams, or nil if they were stopped on purpose.
func (f *followedJob) result(err error) error {
	if errors.Is(context.Cause(f.stopped), errStopFollowing) {
		return nil
	}
	return err
}

func (r *remote) newWatcher(ctx context.Context) (*watcher, context.Context) {
	group, ctx := errgroup.WithContext(ctx)
	w := &watcher{remote: *r, group: group, followed: make(map[fsm.JobID]*followedJob)}
	w.log = terminal.NewLog(r.out)
	w.out.Writer, w.err.Writer = w.log, w.log.Before(r.err.Writer)
	w.live = terminal.NewLive(w.err)
	return w, ctx
}

// watch streams the logs of a build's jobs until its result is known, and returns the build. The caller prints the result.
func (r *remote) watch(ctx context.Context, id fsm.BuildID) (api.Build, error) {
	w, ctx := r.newWatcher(ctx)
	var last api.Build
	w.group.Go(func() error {
		defer w.stopOpenJobs(&last)
		return w.streamBuild(ctx, id, untilResult, &last)
	})
	err := w.wait()
	return last, err
}

// stopOpenJobs ends the streams of the jobs that have not ended, such as one that waits at a manual step.
func (w *watcher) stopOpenJobs(b *api.Build) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, j := range b.Jobs {
		if f := w.followed[j.ID]; f != nil && !j.Status.Terminal() {
			f.stop(errStopFollowing)
		}
	}
}

// wait waits for all followers, and ends a line that a job left unfinished.
func (w *watcher) wait() error {
	defer w.log.Break()
	return w.group.Wait()
}

// follow streams the logs of the targets until all have finished. It then prints the result of each target that is a
// whole build.
func (r *remote) follow(ctx context.Context, targets []logTarget, attempt int) error {
	w, ctx := r.newWatcher(ctx)
	if len(targets) == 1 && targets[0].job != (fsm.JobID{}) {
		w.group.Go(func() error {
			_, err := w.followJob(ctx, targets[0].job, attempt, "", true)
			return err
		})
		return w.wait()
	}
	for _, target := range targets {
		w.showIDs = w.showIDs || target.build != targets[0].build
	}
	results := make([]api.Build, len(targets)) // stays zero for a target that is a single job
	for i, target := range targets {
		w.group.Go(func() error {
			if target.job == (fsm.JobID{}) {
				return w.streamBuild(ctx, target.build, untilEnd, &results[i])
			}
			j, err := r.client.Job(ctx, target.job)
			if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.CodeNotFound {
				err = nil // the build may not be planned yet; the log stream reports a job that never appears
			}
			if err == nil {
				w.startJob(ctx, target.job, j.Name, 0, true)
			}
			return err
		})
	}
	if err := w.wait(); err != nil {
		return err
	}
	for _, b := range results {
		if b.ID != 0 {
			r.printResult(b)
		}
	}
	return nil
}

// streamBuild follows a build and streams each job's log once the job starts. It stores the build's latest state in
// last.
func (w *watcher) streamBuild(ctx context.Context, id fsm.BuildID, until followMode, last *api.Build) error {
	if _, err := w.client.Build(ctx, id); err != nil {
		return err
	}
	announced := make(map[fsm.BuildID]bool) // the builds of trigger jobs
	return w.followBuild(ctx, id, until, func(b api.Build) {
		*last = b
		for _, j := range b.Jobs {
			if t := j.Trigger; t != nil && t.Build != 0 && j.TakenFrom == nil && !announced[t.Build] {
				announced[t.Build] = true
				w.infof("job %s (%s) started build %d of %s", j.ID, j.Name, t.Build, t.Repo)
			}
			ran := j.Kind == fsm.KindRun && len(j.Attempts) > 0 && j.TakenFrom == nil
			if ran && w.startJob(ctx, j.ID, j.Name, len(j.Attempts), false) {
				w.infof("job %s (%s) on %s", j.ID, j.Name, nodeName(j))
			}
		}
	})
}

// startJob starts streaming a job's log and reports whether it did. If the job is already followed, it returns false,
// and only ensures that the streams cover that number of attempts.
func (w *watcher) startJob(ctx context.Context, id fsm.JobID, name string, attempts int, printOutcome bool) (started bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f := w.followed[id]; f != nil {
		if attempts > f.attempts {
			f.attempts = attempts
			w.group.Go(func() error { return f.result(w.followRetries(f.stopped, id, f, attempts)) })
		}
		return false
	}
	if w.showIDs || name == "" {
		name = strings.TrimSpace(id.String() + " " + name)
	}
	f := &followedJob{tag: w.out.Tag(len(w.followed), name), attempts: attempts}
	f.stopped, f.stop = context.WithCancelCause(ctx)
	w.followed[id] = f
	f.streaming.Lock()
	w.group.Go(func() (err error) {
		defer f.streaming.Unlock()
		f.streamed, err = w.followJob(f.stopped, id, 0, f.tag, printOutcome)
		return f.result(err)
	})
	return true
}

// followRetries waits for the job's earlier streams, and then streams the attempts up to last that they did not cover.
func (w *watcher) followRetries(ctx context.Context, id fsm.JobID, f *followedJob, last int) error {
	f.streaming.Lock()
	defer f.streaming.Unlock()
	for ; f.streamed < last && ctx.Err() == nil; f.streamed++ {
		w.infof("job %s was retried", id)
		if _, err := w.followJob(ctx, id, f.streamed+1, f.tag, false); err != nil {
			return err
		}
	}
	return nil
}

func nodeName(j api.Job) string {
	a := j.Attempts[len(j.Attempts)-1]
	if a.NodeName != "" {
		return a.NodeName
	}
	return string(a.Node)
}
