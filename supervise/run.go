package supervise

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/mask"
)

// run is one job on its way.
type run struct {
	task    *Task
	dir     string // the attempt's folder
	log     *joblog.Writer
	journal *Journal
	mask    *mask.Set
	host    *execHost
	stopper *stopper
	since   time.Time

	hasSecrets bool // a step names a secret

	stepContainers *stepContainers
	ownership      *ownership // nil unless Task.Chown is set

	stepsDone  chan struct{} // closed when no step will print any more
	background sync.WaitGroup

	mu          sync.Mutex
	results     []fsm.StepResult    // by step
	running     map[int]RunningStep // by step
	openOutputs []*output           // of steps that have ended, whose pipes others hold
}

// Run runs the task's steps, each when those that it waits for have ended. What
// they print goes to the log at logPath, what happens to the journal at
// journalPath, and archives are in the folders beside it. When ctx ends, what runs
// is stopped and the outcome is Canceled. The error is about log and journal
// alone: a job that could not be run is an outcome.
func Run(ctx context.Context, task Task, logPath, journalPath string) (fsm.Outcome, error) {
	return supervise(ctx, task, directLauncher{}, nil, logPath, journalPath)
}

// supervise is Run with a way to have children, and an environment below the
// task's own.
func supervise(ctx context.Context, task Task, p launcher, baseEnv []string, logPath, journalPath string) (o fsm.Outcome, err error) {
	journal, err := OpenJournal(journalPath)
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, journal.Close()) }()
	log, err := joblog.Create(logPath, task.LogLimit)
	if err != nil {
		return o, err
	}
	if task.Desk == nil {
		task.Desk = NewApprovals()
	}
	r := newRun(&task, p, log, journal)
	r.dir = filepath.Dir(journalPath)
	r.host.env = mergeEnv(baseEnv, task.Env)
	log.Mask(r.mask)
	ctx, r.stopper = newStopper(ctx)
	defer r.stopper.close()
	r.host.now = r.stopper.now
	stopWatching := r.watchLease(ctx)
	res := r.runJob(r.recordInterrupt(ctx))
	if r.host.inContainer() {
		killOthers() // who still runs could write to the journal after its end
		if err := makeRemovable(&task); err != nil {
			log.Printf("not all that the job leaves can be removed: %v", err)
		}
	}
	stopWatching()
	if err := log.Close(); err != nil && passed(res) {
		res = internalError("its log could not be kept: %v", err)
	}
	o = r.outcome(res)
	o.LogBytes = log.Size()
	return o, journal.Append(Record{Kind: RecordEnd, Outcome: &o})
}

// noting has the journal tell when ctx is ended, by whoever that is.
func (r *run) recordInterrupt(ctx context.Context) context.Context {
	r.background.Go(func() {
		select {
		case <-ctx.Done():
			_ = r.journal.Append(Record{Kind: RecordInterrupted}) // for whom it matters, the end says no less
		case <-r.stepsDone:
		}
	})
	return ctx
}

func newRun(task *Task, p launcher, log *joblog.Writer, journal *Journal) *run {
	values := make([]string, 0, len(task.SecretValues))
	for _, value := range task.SecretValues {
		values = append(values, value)
	}
	r := &run{
		task: task, log: log, journal: journal, mask: mask.New(values), since: time.Now().UTC(),
		stepsDone: make(chan struct{}), results: make([]fsm.StepResult, len(task.Steps)), running: make(map[int]RunningStep),
	}
	r.hasSecrets = slices.ContainsFunc(task.Steps, func(s Step) bool { return len(s.Secrets) > 0 })
	r.host = &execHost{task: task, launcher: p, logf: log.Printf, started: r.recordProcess, installLock: newInstallLock(), oom: newOOMTracker()}
	return r
}

func (r *run) outcome(res exitResult) fsm.Outcome {
	o := fsm.Outcome{
		Status: res.status, Cause: res.cause, ExitCode: res.exitCode, Message: r.mask.String(res.message), Steps: r.results,
	}
	for _, s := range r.results {
		o.CPUTime += s.CPUTime
		o.PeakMemory = max(o.PeakMemory, s.PeakMemory)
	}
	if r.host.inContainer() {
		o.PeakMemory = max(o.PeakMemory, peakMemory()+r.stepContainers.peak())
	}
	return o
}

// whole runs the job with all that is around its steps.
func (r *run) runJob(ctx context.Context) exitResult {
	for i := range r.task.Steps { // what isn't reached is left out
		r.results[i] = r.newResult(i)
	}
	r.stepContainers = newStepContainers(r)
	closeFn, err := r.serveControl()
	if err != nil {
		return internalError("%v", err)
	}
	defer closeFn()
	res := r.runWithTimeout(ctx)
	r.cleanUp(ctx)
	r.ownership.release()
	return r.save(ctx, res)
}

// bounded is what the job's timeout bounds.
func (r *run) runWithTimeout(ctx context.Context) exitResult {
	if info, err := os.Stat(r.task.Dir); err != nil || !info.IsDir() {
		return internalError("the working directory %s is not there", r.task.Dir)
	}
	if res := r.becomeJobUser(); !passed(res) {
		return res
	}
	ctx, cancel := withTimeout(ctx, r.task.Timeout, errJobTimeout)
	defer cancel()
	for _, prepare := range []func(context.Context) error{r.stepContainers.connect, r.restore, r.awaitServices} {
		if err := prepare(ctx); err != nil {
			if ctx.Err() != nil {
				return stoppedResult(ctx)
			}
			return internalError("%v", err)
		}
	}
	return r.withDiskLimit(ctx, r.runSteps)
}

// steps runs the steps. The job ends as the first one did that failed and may not.
func (r *run) runSteps(ctx context.Context) exitResult {
	type ended struct {
		runStep int
		end     exitResult
	}
	var (
		graph     = newGraph(r.task.Steps)
		ends      = make(chan ended)
		workers   sync.WaitGroup
		running   int
		jobResult = exitResult{status: fsm.Passed}
		reached   int
	)
	defer workers.Wait()
	for {
		if ctx.Err() == nil {
			start, skip := graph.next()
			for _, i := range skip {
				r.skipStep(i)
			}
			for _, i := range start {
				workers.Go(func() { ends <- ended{i, r.runStep(ctx, i)} })
			}
			running += len(start)
			reached += len(start) + len(skip)
		}
		if running == 0 {
			break
		}
		e := <-ends
		running--
		failed := !passed(e.end) && !e.end.allowed
		graph.end(e.runStep, failed)
		if failed && passed(jobResult) {
			jobResult = e.end
		} else if failed && ctx.Err() == nil {
			r.log.Printf("%s", e.end.message) // the job's result names only the first failure
		}
	}
	if passed(jobResult) && reached < len(r.task.Steps) {
		return stoppedResult(ctx)
	}
	return jobResult
}

// linger takes what is printed into a pipe whose step has ended.
func (r *run) copyInBackground(o *output) {
	r.mu.Lock()
	r.openOutputs = append(r.openOutputs, o)
	r.mu.Unlock()
	r.background.Go(func() { o.copy(r.stepsDone) })
}

// clean kills what the steps left behind, once it has had its last words. A step may leave a
// server running for the next one, so this comes when the job has ended.
func (r *run) cleanUp(ctx context.Context) {
	r.stepContainers.disconnect()
	close(r.stepsDone)
	for _, o := range r.openOutputs {
		o.interrupt()
	}
	r.background.Wait()
	if ctx.Err() == nil {
		r.drain(cmp.Or(r.task.LastWords, defaultOutputGrace))
	}
	r.host.killSessions()
	closed := r.drain(drainTimeout)
	if len(r.task.Marks) > 0 && !r.host.inContainer() {
		// Also those that hold no output: nothing else tells of them.
		n, err := KillAll(MatchEnv(r.task.Marks))
		if !closed && (err != nil || n > 0) {
			r.log.Printf("killed %d processes that the steps left behind", n)
		}
	}
	if !closed {
		r.drain(drainTimeout)
	}
	for _, o := range r.openOutputs {
		o.close()
	}
	r.openOutputs = nil
}

// drain reports whether nobody holds a step's output any more.
func (r *run) drain(timeout time.Duration) bool {
	until, closed := time.Now().Add(timeout), true
	for _, o := range r.openOutputs {
		closed = o.drain(until) && closed
	}
	return closed
}
