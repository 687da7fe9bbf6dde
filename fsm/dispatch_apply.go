package fsm

// This file starts the builds that a running job requests, as with `gh workflow run`.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Limits on the dispatches that follow from one event, also through triggers and workflow_run.
const (
	maxDispatchDepth = 5
	maxDispatches    = 256
)

// addRequestedBuild applies the command AddBuild.
func (tx *txn) addRequestedBuild(c *AddBuild) Result {
	if c.Dispatcher == nil || tx.version < stateversion.SafeDefaults {
		return tx.addBuild(c)
	}

	j, err := tx.dispatchingJob(c)
	if err != nil {
		return Result{Err: err}
	}
	if id, ok := tx.keys.Get([]byte(c.Key)); ok {
		return Result{Build: id, Known: true}
	}

	p, cause := tx.policy(), tx.buildOf(j)
	source := tx.sourceFor(cause, j, false)
	source.Dispatches++
	rule := cmp.Or(p.dispatchRefusal(cause, j), p.dispatchRefRefusal(cause, &c.Commit), tx.dispatchLoopRefusal(source))
	if rule != "" {
		return Result{Err: fmt.Errorf("%w: %s", ErrInvalid, rule)}
	}

	r := tx.addBuild(&AddBuild{Key: c.Key, Commit: c.Commit, Inputs: c.Inputs, By: j.asUser()})
	if r.Err != nil {
		return r
	}

	created, _ := tx.builds.Get(r.Build.key())
	next := *created
	next.DispatchedBy = new(j.ID)
	next.Source = source
	next.StartedBy = withUser(withUser(cause.StartedBy, cause.By), cause.Commit.Pusher)
	next.Interrupted = cause.Interrupted
	tx.putBuild(&next)
	return r
}

// dispatchingJob returns the job of c.Dispatcher, if that attempt is still running.
func (tx *txn) dispatchingJob(c *AddBuild) (*Job, error) {
	j, ok := tx.jobs.Get(c.Dispatcher.Job.key())
	if !ok || j.Kind != KindRun {
		return nil, ErrUnknownJob
	}
	if a, _ := j.Current(); !j.Status.Placed() || j.Ref(a) != *c.Dispatcher {
		return nil, ErrEnded
	}
	if c.Commit.Repo != j.Repo || c.Commit.Event != EventManual || c.Commit.Workflow == "" {
		return nil, fmt.Errorf("%w: a job can start only a workflow of its own repository", ErrInvalid)
	}
	return j, nil
}

// dispatchLoopRefusal returns the limit that a new build with this source would exceed, or "".
func (tx *txn) dispatchLoopRefusal(source *buildSource) string {
	if source.Dispatches > maxDispatchDepth {
		return fmt.Sprintf("at most %d workflows in a row can be started by jobs; add a condition that ends the chain",
			maxDispatchDepth)
	}

	count := 0
	each(tx.builds.Root(), nil, func(b *Build) {
		if b.DispatchedBy != nil && b.began().Build == source.Began.Build {
			count++
		}
	})
	if count >= maxDispatches {
		return fmt.Sprintf("jobs can start at most %d workflows for one event; use a matrix", maxDispatches)
	}
	return ""
}

// Dispatch returns the command with which the current attempt of j starts c.Workflow. Equal requests have one key, also
// if the ref has moved or the job has lost its node. A user's retry of the job has new keys.
func (j *Job) Dispatch(c Commit, inputs map[string]string) Command {
	parts := []string{j.triggerKey(), c.Ref, c.Workflow}
	for _, name := range slices.Sorted(maps.Keys(inputs)) {
		parts = append(parts, name, inputs[name])
	}

	a, _ := j.Current()
	return Command{AddBuild: &AddBuild{
		Key: "dispatch:" + digest(parts...), Commit: c, Inputs: inputs, Dispatcher: new(j.Ref(a)),
	}}
}
