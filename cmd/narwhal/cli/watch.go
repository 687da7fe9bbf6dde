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

// watcher prints the logs of several jobs as they come, each line behind its job's
// name.
type watcher struct {
	remote  // whose streams take whole lines from several goroutines
	log     *terminal.Log
	group   *errgroup.Group
	showIDs bool // several builds are followed: their jobs' IDs stand before the names

	mu       sync.Mutex
	followed map[fsm.JobID]bool
}

func (r *remote) newWatcher(ctx context.Context) (*watcher, context.Context) {
	group, ctx := errgroup.WithContext(ctx)
	w := &watcher{remote: *r, group: group, followed: make(map[fsm.JobID]bool)}
	w.log = terminal.NewLog(r.out)
	w.out.Writer, w.err.Writer = w.log, w.log.Before(r.err.Writer)
	w.live = terminal.NewLive(w.err)
	return w, ctx
}

// watch prints the logs of a build's jobs until the build has ended. What it came to is
// for the caller to say.
func (r *remote) watch(ctx context.Context, id fsm.BuildID) (api.Build, error) {
	w, ctx := r.newWatcher(ctx)
	var last api.Build
	w.group.Go(func() error { return w.streamBuild(ctx, id, &last) })
	err := w.wait()
	return last, err
}

// wait waits for all followers, and ends a line that a job left unfinished.
func (w *watcher) wait() error {
	defer w.log.Break()
	return w.group.Wait()
}

// follow prints the logs of what is asked for until all of it has ended, and says what
// whole builds came to.
func (r *remote) follow(ctx context.Context, targets []logTarget, attempt int) error {
	w, ctx := r.newWatcher(ctx)
	if len(targets) == 1 && targets[0].job != (fsm.JobID{}) {
		w.group.Go(func() error { return w.followJob(ctx, targets[0].job, attempt, "", true) })
		return w.wait()
	}
	for _, target := range targets {
		w.showIDs = w.showIDs || target.build != targets[0].build
	}
	results := make([]api.Build, len(targets)) // of a job alone it stays empty
	for i, target := range targets {
		w.group.Go(func() error {
			if target.job == (fsm.JobID{}) {
				return w.streamBuild(ctx, target.build, &results[i])
			}
			j, err := r.client.Job(ctx, target.job)
			if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.CodeNotFound {
				err = nil // its build may not be planned yet: whoever follows it is told
			}
			if err == nil {
				w.startJob(ctx, target.job, j.Name, true)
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

// sayEnd tells what a build came to, and why.
func (r *remote) printResult(b api.Build) {
	for _, w := range b.Warnings {
		r.infof("warning: %s", terminal.Plain(w.String()))
	}
	r.infof("build %d %s", b.ID, terminal.WithCause(b.Status, b.Cause))
	if b.Reason != "" { // it may have several lines, such as all that is wrong with a file
		r.infof("%s", strings.ReplaceAll(b.Reason, "\n", "\nnarwhal: "))
	}
}

// build follows each job of a build from when it begins.
func (w *watcher) streamBuild(ctx context.Context, id fsm.BuildID, last *api.Build) error {
	if _, err := w.client.Build(ctx, id); err != nil {
		return err
	}
	return w.followBuild(ctx, id, func(b api.Build) {
		*last = b
		for _, j := range b.Jobs {
			if j.Kind == fsm.KindRun && len(j.Attempts) > 0 && j.TakenFrom == nil && w.startJob(ctx, j.ID, j.Name, false) {
				w.infof("job %s, %s, on %s", j.ID, j.Name, nodeName(j))
			}
		}
	})
}

// job follows a job, unless that is done already. What one came to that was asked for by itself
// is said.
func (w *watcher) startJob(ctx context.Context, id fsm.JobID, name string, printOutcome bool) (started bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.followed[id] {
		return false
	}
	if w.showIDs || name == "" {
		name = strings.TrimSpace(id.String() + " " + name)
	}
	tag := w.out.Tag(len(w.followed), name)
	w.followed[id] = true
	w.group.Go(func() error { return w.followJob(ctx, id, 0, tag, printOutcome) })
	return true
}

func nodeName(j api.Job) string {
	a := j.Attempts[len(j.Attempts)-1]
	if a.NodeName != "" {
		return a.NodeName
	}
	return string(a.Node)
}
