package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

var (
	errStopped  = errors.New("stopped")
	errDetached = errors.New("left for the next start of narwhal")
)

// attempt is one that this node has, until it is closed.
type attempt struct {
	ref            fsm.AttemptRef
	work           link.Work
	stops          chan time.Duration // graces; the executor's run is stopped with each
	decisionAdded  chan struct{}      // holds a token when there may be new decisions
	done           chan struct{}      // closed when nothing more is written to its log
	mayHaveStarted bool               // an earlier start of this node has started its process, or may have

	// life ends when this process lets go of the attempt without ending it;
	// prep, inside it, when the attempt is stopped before its steps run.
	ctx, prepCtx context.Context // an attempt's life is no call's
	detach       context.CancelCauseFunc
	cancelPrep   context.CancelCauseFunc

	// Under Runner.mu.
	state   state
	started bool         // the executor has it, or may have it
	run     executor.Run // while it goes on

	decisions []fsm.StepDecision
}

func newAttempt(ref fsm.AttemptRef, work link.Work) *attempt {
	return &attempt{ref: ref, work: work, state: running, stops: make(chan time.Duration, 4), decisionAdded: make(chan struct{}, 1), done: make(chan struct{})}
}

// bind gives the attempt its life, inside ctx.
func (a *attempt) initContexts(ctx context.Context) {
	a.ctx, a.detach = context.WithCancelCause(ctx)
	a.prepCtx, a.cancelPrep = context.WithCancelCause(a.ctx)
}

// halt moves the attempt on to a state in which it is being stopped, under
// Runner.mu.
func (a *attempt) requestStop(to state, grace time.Duration) {
	if !a.state.alive() || a.state >= to {
		return
	}
	a.state = to
	select {
	case a.stops <- grace:
	default: // there are not as many states as there is room
	}
	if !a.started {
		a.cancelPrep(errStopped)
	}
}

// adopt goes on with what an earlier start of this node has left.
func (r *Runner) adopt(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.attempts {
		if a.state.alive() {
			a.initContexts(ctx)
			// Until it is known to be gone, it is there: it can be left again,
			// but not just be forgotten.
			a.started = a.work.Kind == fsm.KindRun
			r.attemptWG.Go(func() { r.runAttempt(a, true) })
		}
	}
}

// runAttempt is an attempt's life, from after it is on the disk.
func (r *Runner) runAttempt(a *attempt, adopted bool) {
	defer a.detach(nil)
	if !adopted {
		defer r.prepare(a)()
	}
	sysLog := r.wantText(a)
	o, detached := r.perform(a, sysLog, adopted)
	if detached != nil {
		sysLog.close()
		close(a.done)
		return
	}
	retained, err := r.finish(a, o, sysLog)
	close(a.done)
	if err != nil {
		r.fail(err)
		return
	}
	if retained != nil {
		r.revive(a, retained)
		r.cfg.Copies.Over(a.ref, sysLog.path) // which may remove the log: it is mounted
		signal(r.attemptEnded)
		return
	}
	r.cleanAttempt(a.ctx, a.ref)
	signal(r.attemptEnded)
	mayBeRetained := r.cfg.KeepFailed > 0 && o.Status != fsm.Passed // the executor may have left it, to be kept
	if o.Cause == fsm.CauseNodeLost || mayBeRetained {              // or have lost sight of it
		signal(r.sweepNeeded)
	}
}

// prepare has the executor make ready what it can before the attempt's folder is made.
func (r *Runner) prepare(a *attempt) (release func()) {
	p, ok := r.cfg.Executor.(preparer)
	if !ok || a.work.Kind != fsm.KindRun || a.work.Spec == nil {
		return func() {}
	}
	return p.Prepare(r.task(a))
}

// perform does the work. Its error is errLeft, where there is no outcome yet.
func (r *Runner) perform(a *attempt, sysLog *systemLog, adopted bool) (fsm.Outcome, error) {
	var o fsm.Outcome
	var err error
	switch {
	case a.work.Kind == fsm.KindPlan:
		// A plan only reads, so that after a restart it is simply made again.
		o, err = r.plan(a, sysLog)
	case a.work.Spec == nil:
		return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: "the leader gave no steps to run"}, nil
	case adopted:
		o, err = r.resume(a, sysLog)
	default:
		o, err = r.runJob(a, sysLog)
	}
	// What passed or failed did so whatever became of this process; an error may
	// be no more than our own going away.
	if errors.Is(context.Cause(a.ctx), errDetached) && (err != nil || o.Status == fsm.Errored) {
		return fsm.Outcome{}, errDetached
	}
	if err != nil {
		return erroredOutcome(err, fsm.CauseNodeLost), nil
	}
	return o, nil
}

// runJob checks the commit out and has the executor run the steps.
func (r *Runner) runJob(a *attempt, sysLog *systemLog) (fsm.Outcome, error) {
	t := r.task(a)
	sysLog.logf("node %s (%s), attempt %s, %s", r.cfg.Node.Name, r.cfg.Node.ID, a.ref, r.describeEnvironment(a.work))
	if err := r.decryptCredentials(&t); err != nil {
		return erroredOutcome(err, fsm.CauseConfig), nil
	}
	sysLog.maskSecrets(t)
	began := time.Now()
	if err := r.checkout(a, t, sysLog); err != nil {
		return erroredOutcome(err, fsm.CauseCheckout), nil
	}
	if !a.work.Spec.Clone.Skip {
		sysLog.logf("checked out %s in %d ms", a.work.Commit.SHA, time.Since(began).Milliseconds())
	}
	if err := r.archives.fetchInputs(a.prepCtx, &t, sysLog.logf); err != nil {
		return erroredOutcome(err, fsm.CauseNodeLost), nil
	}
	if err := r.awaitLease(a); err != nil {
		return erroredOutcome(err, fsm.CauseNodeLost), nil
	}
	run, err := r.cfg.Executor.Start(a.prepCtx, t)
	if err != nil {
		return erroredOutcome(err, fsm.CauseNodeLost), nil
	}
	r.mu.Lock()
	a.started = true
	if a.state == running {
		r.outbox.put(link.Report{Ref: a.ref, Started: true})
	}
	r.mu.Unlock()
	if err := r.ledger.appendLazy(record{Started: &a.ref}); err != nil {
		return fsm.Outcome{}, err
	}
	return r.wait(a, t, run, sysLog)
}

func (r *Runner) checkout(a *attempt, t executor.Task, sysLog *systemLog) error {
	if err := os.MkdirAll(t.Workspace, 0o755); err != nil { // a container's user reads it; the folder above is closed
		return fmt.Errorf("make workspace: %w", err)
	}
	if a.work.Spec.Clone.Skip {
		return nil
	}
	if err := r.fetch(a, sysLog); err != nil {
		return err
	}
	return r.cfg.Checkout.Checkout(a.prepCtx, a.work.Commit, a.work.Spec.Clone, t.Workspace)
}

// resume adopts a job of an earlier start, starts it where that had not come to it,
// or finds that it is gone.
func (r *Runner) resume(a *attempt, sysLog *systemLog) (fsm.Outcome, error) {
	t := r.task(a)
	if err := r.decryptCredentials(&t); err != nil { // only what has not begun, and its test reports, need them
		r.log.Warn("open secrets of adopted attempt", "attempt", a.ref.String(), "error", err)
	}
	sysLog.maskSecrets(t)
	for deadline := time.Now().Add(r.cfg.Adopt); ; {
		run, err := r.cfg.Executor.Adopt(a.ctx, t)
		if err == nil {
			r.mu.Lock()
			if a.state == running {
				r.outbox.put(link.Report{Ref: a.ref, Started: true})
			}
			r.mu.Unlock()
			sysLog.logf("narwhal was restarted on this node (start %d) and goes on with the job", r.cfg.Node.Incarnation)
			return r.wait(a, t, run, sysLog)
		}
		if errors.Is(err, executor.ErrGone) && r.neverStarted(a, t) {
			return r.startFromScratch(a, sysLog)
		}
		if errors.Is(err, executor.ErrGone) || a.ctx.Err() != nil || time.Now().After(deadline) {
			return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost,
				Message: fmt.Sprintf("narwhal was restarted on this node while the job ran, and it could not be adopted: %v", err)}, nil
		}
		r.log.Warn("adopt attempt, trying again", "attempt", a.ref.String(), "error", err)
		pause(a.ctx, time.Second)
	}
}

// untouched reports whether no step of the attempt can ever have run.
func (r *Runner) neverStarted(a *attempt, t executor.Task) bool {
	if a.mayHaveStarted || a.ctx.Err() != nil {
		return false
	}
	began, err := t.Began()
	return err == nil && !began
}

// startAnew runs a job that an earlier start of this node had prepared at most.
func (r *Runner) startFromScratch(a *attempt, sysLog *systemLog) (fsm.Outcome, error) {
	r.mu.Lock()
	a.started = false
	if a.state != running { // it was stopped while it might have been there
		a.cancelPrep(errStopped)
	}
	r.mu.Unlock()
	sysLog.logf("narwhal was restarted on this node (start %d) before the job began", r.cfg.Node.Incarnation)
	if err := removeTree(r.workspace(a.ref), r.trashDir()); err != nil {
		return fsm.Outcome{}, fmt.Errorf("clear workspace: %w", err)
	}
	return r.runJob(a, sysLog)
}

// wait follows the job to its end, stops it when asked to, and takes what it left.
func (r *Runner) wait(a *attempt, t executor.Task, run executor.Run, sysLog *systemLog) (fsm.Outcome, error) {
	ctx, cancel := context.WithCancel(a.ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case grace := <-a.stops:
				wg.Go(func() { r.stop(ctx, a, run, grace) })
			}
		}
	})
	if hasManualSteps(a.work.Spec) {
		wg.Go(func() { r.relayApprovals(ctx, a, t, run) })
	}
	r.setRun(a, run)
	o, err := run.Wait(a.ctx)
	r.setRun(a, nil)
	if err != nil {
		return fsm.Outcome{}, fmt.Errorf("lost sight of the job: %w", err)
	}
	return r.archives.collect(a.ctx, t, o, sysLog.logf)
}

// stop asks until the executor has done it, or the job is over.
func (r *Runner) stop(ctx context.Context, a *attempt, run executor.Run, grace time.Duration) {
	for ctx.Err() == nil {
		err := run.Stop(ctx, grace)
		if err == nil || ctx.Err() != nil {
			return
		}
		r.log.Warn("stop attempt, trying again", "attempt", a.ref.String(), "error", err)
		pause(ctx, time.Second)
	}
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// finish puts the outcome on the disk and then into the outbox; of what has
// been superseded it only records that it is gone. stays is set where the attempt is kept,
// to be looked into: its log is not handed over yet then.
func (r *Runner) finish(a *attempt, o fsm.Outcome, sysLog *systemLog) (retained *retainedJob, err error) {
	r.mu.Lock()
	if a.exclusive() && a.state == running && o.Status != fsm.Passed && r.lease.timeUntilFence(time.Now()) <= 0 {
		a.state = fencing // it was ended for that, while this process was frozen
	}
	result, report := finalOutcome(a.state, truncateOutcome(o))
	r.mu.Unlock()
	if report {
		sysLog.logf("%s", formatOutcome(result))
	} else {
		sysLog.logf("superseded: the job runs elsewhere, this result does not count")
	}
	if report && r.shouldRetain(a, result) {
		retained = r.retain(a)
		sysLog.logf("it can be looked into for %s: narwhal shell %s", r.cfg.KeepFailed, a.ref.Job)
	}
	result.LogBytes = sysLog.close()
	if retained == nil {
		r.cfg.Copies.Over(a.ref, sysLog.path)
	}
	if report {
		if err := r.ledger.append(record{Ended: &endedRecord{Ref: a.ref, Outcome: result}}); err != nil {
			return retained, err
		}
	}
	r.mu.Lock()
	if report && a.state != aborting {
		a.state = ended
		r.outbox.put(link.Report{Ref: a.ref, Outcome: &result})
	} else {
		r.outbox.drop(a.ref)
		r.addTombstone(a.ref, dropped)
		if err := r.ledger.appendLazy(record{Closed: &closedRecord{Ref: a.ref, Dropped: true}}); err != nil {
			r.mu.Unlock()
			return retained, err
		}
	}
	r.mu.Unlock()
	r.wake()
	return retained, nil
}

func formatOutcome(o fsm.Outcome) string {
	text := string(o.Status)
	if o.Cause != "" {
		text += " (" + string(o.Cause) + ")"
	}
	if o.Message != "" {
		text += ": " + o.Message
	}
	return text
}
