package outcomes

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// comparison applies events to the model and to narwhal.
type comparison struct {
	git     *remote
	model   *model
	cluster *cluster
	backups []*fsm.State // the state before each event

	comments map[string]*fsm.Build // the build that each pull request's comment describes, by ref
}

func newComparison(ctx context.Context, s *scenario) *comparison {
	git := newRemote()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	return &comparison{
		git: git, model: newModel(s, git), cluster: newCluster(ctx, s, git, start), comments: map[string]*fsm.Build{},
	}
}

// check runs a scenario, and returns its first difference.
func check(ctx context.Context, s *scenario) error {
	c := newComparison(ctx, s)
	for i, e := range s.Events {
		if err := c.step(e); err != nil {
			return fmt.Errorf("after event %d: %w", i+1, err)
		}
	}
	return c.cluster.state.Verify()
}

// possible reports whether an event can occur now.
func (c *comparison) possible(e *event) bool {
	b, j := c.model.find(e)
	switch e.Do {
	case doPush, doPullRequest, doTag, doTick, doRestore, doTryBackup:
		return true
	case doLabel, doComment, doRelease:
		return c.git.heads[c.git.activityRef(e)] != nil
	case doStart:
		return c.git.heads[branchOf(e)] != nil
	case doFinish:
		if j == nil || j.status != running || j.def.Trigger {
			return false
		}
		stepFails := e.Exit == exitFail || e.Exit == exitTemporary
		if e.Exit == exitShortage && j.ranShort { // the model has no back-off
			return false
		}
		return (e.Exit != exitStopped || j.stop != 0) && (j.works || !stepFails)
	case doApprove, doReject:
		return j != nil
	case doRetryFailed:
		return b != nil && e.Job == ""
	}
	return j != nil || b != nil && e.Job == ""
}

// step applies one event to both sides and compares them. A panic of either side is a difference too.
func (c *comparison) step(e event) (err error) {
	if !c.possible(&e) {
		return nil
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	c.backups = append(c.backups, c.cluster.state)
	if e.Do == doTryBackup {
		return c.checkBackup(e.Back)
	}
	var w *webhook
	elapsed := time.Second
	switch _, j := c.model.find(&e); {
	case e.Do == doPush || e.Do == doPullRequest || e.Do == doTag:
		w = c.git.push(&e)
	case e.Do == doTick || e.Do == doRestore && e.Overdue:
		elapsed = c.cluster.now.Truncate(time.Hour).Add(time.Hour).Sub(c.cluster.now)
	case e.Do == doFinish && j.def.Generate != nil && e.Exit == exitBadFile:
		e.generated = invalidFile
	case e.Do == doFinish:
		e.generated = jobsText(j.def.Generate, variant{})
	}
	before := c.cluster.state
	accepted, rejection := c.model.apply(&e, w, elapsed), c.cluster.apply(&e, w, elapsed)
	want, got := c.model.view(), c.cluster.view()
	switch {
	case accepted && rejection != nil:
		return fmt.Errorf("only narwhal rejects the event: %w\n%s", rejection, describeDifference(&want, &got))
	case !accepted && rejection == nil:
		return errors.New("only the model rejects the event\n" + describeDifference(&want, &got))
	case !want.equal(&got):
		return errors.New("the outcomes differ\n" + describeDifference(&want, &got))
	}
	if err := errors.Join(c.deliverComments(), checkStatuses(before, c.cluster.state), c.checkComments()); err != nil {
		return fmt.Errorf("%w\n%s", err, describeDifference(&want, &got))
	}
	return nil
}
