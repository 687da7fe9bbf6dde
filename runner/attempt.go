package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/detach"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
)

var (
	errStopped  = errors.New("stopped")
	errDetached = detach.ErrLeftRunning
)

// attempt is an attempt on this node that is not yet closed.
type attempt struct {
	ref             fsm.AttemptRef
	work            link.Work
	stops           chan stopRequest
	decisionAdded   chan struct{} // signaled when there may be new decisions
	done            chan struct{} // closed when the job log is complete
	mayStart        chan struct{} // signaled when the leader has accepted a report with Ready
	mayHaveStarted  bool          // an earlier run of narwhal may have started its process
	rebooted        bool          // the host has restarted since the attempt was accepted
	ranBeforeBoot   bool          // its supervisor had begun before that restart; used only by runAttempt
	mayBeRunning    bool          // the executor has not confirmed the end of its processes; used only by runAttempt
	reachedExecutor bool          // Executor.Start was called; set by runAttempt, under Runner.mu
	// fenceGrace is Config.FenceGrace when the attempt was accepted. The job's supervisor keeps that value if narwhal
	// restarts with another.
	fenceGrace time.Duration
	unreleased executor.EarlyResulter // set when the job has ended; used only by runAttempt

	// ctx is canceled when this process detaches from the attempt without stopping it. prepCtx is a child of ctx
	// that is also canceled if the attempt is stopped before its steps run.
	ctx, prepCtx context.Context // an attempt outlives any single call
	detach       context.CancelCauseFunc
	cancelPrep   context.CancelCauseFunc

	// Guarded by Runner.mu.
	state   state
	started bool         // the executor has, or may have, started it
	run     executor.Run // nil unless the job is running

	decisions []fsm.StepDecision
}

// stopRequest asks for a running job to be stopped.
type stopRequest struct {
	grace   time.Duration
	cleanup bool // the job's cleanup steps may run
}

func newAttempt(ref fsm.AttemptRef, work link.Work) *attempt {
	return &attempt{ref: ref, work: work, state: running, stops: make(chan stopRequest, 4),
		decisionAdded: make(chan struct{}, 1), done: make(chan struct{}), mayStart: make(chan struct{}, 1)}
}

// initContexts derives the attempt's contexts from ctx.
func (a *attempt) initContexts(ctx context.Context) {
	a.ctx, a.detach = context.WithCancelCause(ctx)
	a.prepCtx, a.cancelPrep = context.WithCancelCause(a.ctx)
}

// withAccess adds the credentials and the git settings of the attempt's repository to ctx.
func (r *Runner) withAccess(ctx context.Context, a *attempt) context.Context {
	if r.cfg.WithPolicy != nil {
		ctx = r.cfg.WithPolicy(ctx, a.work.Protocols, a.work.CABundle)
	}
	if r.cfg.WithScope != nil {
		ctx = r.cfg.WithScope(ctx, a.work.RepoID, fetchDepth(&a.work), a.work.GitPeers)
	}
	if r.cfg.WithAccess == nil {
		return ctx
	}
	return r.cfg.WithAccess(ctx, a.work.Commit, a.work.Access)
}

// requestStop moves the attempt to one of the stopping states. The caller holds Runner.mu.
func (a *attempt) requestStop(to state, grace time.Duration) {
	if !a.state.alive() || a.state >= to {
		return
	}
	a.state = to
	select {
	case a.stops <- stopRequest{grace: grace, cleanup: to == canceling}:
	default: // unreachable: the buffer has a slot for each stopping state
	}
	if !a.started {
		a.cancelPrep(errStopped)
	}
}

// runAttempt runs an attempt to completion. The attempt must already be in the ledger.
func (r *Runner) runAttempt(a *attempt, adopted bool) {
	defer a.detach(nil)
	if !adopted {
		defer r.prepare(a)()
	}
	sysLog := r.openSystemLog(a)
	a.mayBeRunning = adopted
	o, detached := r.perform(a, sysLog, adopted)
	if detached != nil {
		sysLog.close()
		close(a.done)
		return
	}
	o.Unstarted = r.isUnstarted(a, &o)
	o.FailedStart = r.failedStart(a, &o)
	r.keepCheckout(a, o)
	retained, err := r.finish(a, o, sysLog)
	close(a.done)
	if err != nil {
		r.fail(err)
		return
	}
	r.release(a)
	if retained != nil {
		r.revive(a, retained)
		r.cfg.Copies.Over(a.ref, sysLog.path) // called last: it may delete the log, which Revive mounts
		signal(r.attemptEnded)
		return
	}
	r.cleanAttempt(a.ctx, a.ref)
	signal(r.attemptEnded)
	mayBeRetained := r.cfg.KeepFailed > 0 && o.Status != fsm.Passed // the executor may have left its container
	if o.Cause == fsm.CauseNodeLost || mayBeRetained {              // after node_lost, the executor may have lost track of the job
		signal(r.sweepNeeded)
	}
}

// prepare lets the executor set up pre-warmed resources before the attempt's directory is created.
func (r *Runner) prepare(a *attempt) (release func()) {
	p, ok := r.cfg.Executor.(preparer)
	if !ok || a.work.Kind != fsm.KindRun || a.work.Spec == nil || !r.admits(&a.work) {
		return func() {}
	}
	return p.Prepare(r.task(a))
}

// perform runs the plan or the job. It returns errDetached if narwhal is shutting down and leaves the attempt for
// the next start.
func (r *Runner) perform(a *attempt, sysLog *systemLog, adopted bool) (fsm.Outcome, error) {
	var o fsm.Outcome
	var err error
	switch {
	case !r.admits(&a.work) && (!adopted || a.work.Kind == fsm.KindPlan): // a job that is already running may finish
		return r.notAdmitted(&a.work, sysLog), nil
	case a.work.Kind == fsm.KindPlan:
		// Planning has no side effects, so it is simply repeated after a restart.
		o, err = r.plan(a, sysLog)
	case a.work.Spec == nil:
		return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: "the leader sent a job without steps"}, nil
	case a.work.Refusal != "":
		sysLog.logf("%s", a.work.Refusal)
		return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseDenied, Message: a.work.Refusal}, nil
	case adopted:
		o, err = r.resume(a, sysLog)
	default:
		o, err = r.runJob(a, sysLog)
	}
	// A passed or failed outcome is valid even during shutdown. An error may have been caused by the shutdown
	// itself, so it is not reported.
	if errors.Is(context.Cause(a.ctx), errDetached) && (err != nil || o.Status == fsm.Errored) {
		return fsm.Outcome{}, errDetached
	}
	if err != nil {
		lost := erroredOutcome(err, fsm.CauseNodeLost)
		lost.LogUnwritten = o.LogUnwritten // a full disk can cause both
		return lost, nil
	}

	r.addMergeBase(a, &o, sysLog.logf)
	return o, nil
}

// runJob checks out the commit and runs the steps in the executor.
func (r *Runner) runJob(a *attempt, sysLog *systemLog) (fsm.Outcome, error) {
	t := r.task(a)
	sysLog.logf("node %s (%s), attempt %s, %s, %s", r.cfg.Node.Name, r.cfg.Node.ID, a.ref,
		r.describeEnvironment(a.work), r.describeLimits(a))
	if !sysLog.writable() { // a reused result needs no other write, and would pass without a log
		return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost,
			Message: "cannot write the job log: the node's disk is full or has failed"}, nil
	}
	if err := r.decryptCredentials(&t); err != nil {
		return erroredOutcome(err, fsm.CauseConfig), nil
	}
	if err := r.readVaultSecrets(a.prepCtx, &t); err != nil {
		return serverOutcome(err, fsm.CauseConfig), nil
	}
	if names := a.work.Spec.SecretNames(); a.work.FromFork() && len(names) > 0 {
		sysLog.logf("pull requests from forks get no secrets, so these are not set: %s", strings.Join(names, ", "))
	}
	for _, notice := range t.Work.Notices {
		sysLog.logf("%s", notice)
	}
	sysLog.maskSecrets(t)
	if p, ok := r.cfg.Executor.(imagePrefetcher); ok {
		defer p.Prefetch(a.prepCtx, t)()
	}
	reused, releaseImages, err := r.reuseResult(a, &t, sysLog)
	defer releaseImages()
	if err != nil {
		return erroredOutcome(err, fsm.CauseCheckout), nil
	}
	if reused != nil {
		return *reused, nil
	}
	if err := r.prepareForgeToken(a.prepCtx, t); err != nil {
		return serverOutcome(err, fsm.CauseCheckout), nil
	}
	startTime := time.Now()
	if err := r.checkout(a, t, sysLog); err != nil {
		return erroredOutcome(err, fsm.CauseCheckout), nil
	}
	if !a.work.Spec.Clone.Skip {
		sysLog.logf("checked out %s in %d ms", workspaceSHA(a.work), time.Since(startTime).Milliseconds())
	}
	if err := r.fetchCheckpoint(a.prepCtx, &t, sysLog.logf); err != nil {
		return erroredOutcome(err, fsm.CauseConfig), nil
	}
	if err := r.archives.fetchInputs(a.prepCtx, &t, sysLog.logf); err != nil {
		return erroredOutcome(err, fsm.CauseNodeLost), nil
	}
	if err := r.awaitLease(a); err != nil {
		return erroredOutcome(err, fsm.CauseNodeLost), nil
	}
	start, err := r.permittedStart(a)
	if err != nil {
		return erroredOutcome(err, fsm.CauseNodeLost), nil
	}
	r.createMaskKey(&t)

	r.mu.Lock()
	a.reachedExecutor = true
	r.mu.Unlock()

	run, err := start(a.prepCtx, t)
	a.mayBeRunning = !leftNothingRunning(err)
	if err != nil {
		return erroredOutcome(err, fsm.CauseNodeLost), nil
	}
	if wasRefused(run, t) {
		return r.wait(a, t, run, sysLog)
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
	if err := os.MkdirAll(t.Workspace, 0o755); err != nil { // readable by the container user; the parent is private
		return fmt.Errorf("create workspace: %w", err)
	}
	spec := a.work.Spec.StepRuntime()
	if spec != nil {
		client := r.actionClient(a, sysLog)
		if err := client.Stage(a.prepCtx, spec, filepath.Join(runtimeDir(t), jobspec.ActionsDir)); err != nil {
			return err
		}
	}
	if fetchedClone(a.work.Spec).Skip {
		return nil
	}
	if err := r.fetch(a, sysLog); err != nil {
		return err
	}
	c, err := r.workspaceCommit(a, sysLog)
	if err == nil && spec != nil {
		err = r.stageSources(a, t, c, sysLog)
	}
	if err != nil || a.work.Spec.Workflow != nil || a.work.Spec.Clone.Skip {
		return err
	}
	return r.cfg.Checkout.Checkout(r.withKeptCheckout(a.prepCtx, t), c, a.work.Spec.Clone, t.Workspace)
}

// wait waits for the job to end, forwards stop requests to it, and collects its artifacts, caches and test reports.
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
			case request := <-a.stops:
				wg.Go(func() { r.stop(ctx, a, run, request) })
			}
		}
	})
	if hasManualSteps(a.work.Spec) {
		wg.Go(func() { r.relayApprovals(ctx, a, t, run) })
	}
	r.setRun(a, run)
	finishCredentials := r.serveCredentials(ctx, t, sysLog.logf)
	o, err := r.waitForRun(a, t, run, sysLog.logf)
	ended := finishCredentials()
	r.setRun(a, nil)
	if err != nil {
		return fsm.Outcome{LogUnwritten: o.LogUnwritten}, fmt.Errorf("lost contact with the job: %w", err)
	}
	a.mayBeRunning = false

	// A host that shuts down sends SIGTERM to the steps and services. A step then fails, or even exits with 0.
	if a.ranBeforeBoot && o.Cause != fsm.CauseNodeLost {
		o.Status, o.Cause = fsm.Errored, fsm.CauseNodeLost
		o.Message = "the host restarted before narwhal had the job's result; the shutdown may have interrupted a step"
	}
	r.awaitShutdownAfter(a, &o)
	r.checkLimitsAfter(&o)
	r.checkDiskAfter(a, &o)
	r.addEngineHint(&o, &a.work)
	o.Reuse = readReuseReport(t) // always overwritten, because the job can write to the journal that has its outcome
	if o.Reuse != nil && t.StartedEngine() {
		sysLog.logf("reuse: the job has used its Docker engine, whose images narwhal cannot compare, so it stores no result")
		o.Reuse = nil
	}
	sysLog.maskSecrets(ended)
	return r.archives.collect(a.ctx, ended, o, sysLog.logf)
}

// stop retries a stop request until it succeeds or the job ends.
func (r *Runner) stop(ctx context.Context, a *attempt, run executor.Run, request stopRequest) {
	stop := run.Stop
	if canceler, ok := run.(executor.Canceler); ok && request.cleanup {
		stop = canceler.Cancel
	}
	for ctx.Err() == nil {
		err := stop(ctx, request.grace)
		if err == nil || ctx.Err() != nil {
			return
		}
		r.log.Warn("cannot stop attempt; retrying", "attempt", a.ref.String(), "error", err)
		backoff.Sleep(ctx, time.Second)
	}
}

// finish makes the outcome and the log durable and then reports the outcome. For a superseded attempt it records only
// that the attempt is closed. retained is non-nil if the failed job is retained for debugging; the caller must then
// pass the log to Copies.Over.
func (r *Runner) finish(a *attempt, o fsm.Outcome, sysLog *systemLog) (retained *retainedJob, err error) {
	r.mu.Lock()
	if a.exclusive() && a.state == running && o.Status != fsm.Passed && r.lease.timeUntilFence(time.Now()) <= 0 {
		a.state = fencing // the lease expired while this process was paused
	}
	result, report := finalOutcome(a.state, truncateOutcome(o))
	r.mu.Unlock()
	if report {
		sysLog.logf("%s", statustext.WithReason(result.Status, result.Cause, result.Message))
	} else {
		sysLog.logf("superseded: the leader has already ended this attempt, so this result is discarded")
	}
	if report && r.shouldRetain(a, result) {
		retained = r.retain(a)
		sysLog.logf("the failed job is kept for %s; inspect it with: narwhal shell %s", r.cfg.KeepFailed, a.ref.Job)
	}
	if report {
		result, err = r.persistResult(a, result, sysLog)
	} else {
		sysLog.close()
	}
	if retained == nil {
		r.cfg.Copies.Over(a.ref, sysLog.path)
	}
	if err != nil {
		return retained, err
	}

	if result.Status == fsm.Errored { // the leader may place the job again at once
		r.disk.detectFull()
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
