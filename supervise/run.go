package supervise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/addmask"
	"github.com/codepr/narwhal/internal/job/engine/enginesocket"
	"github.com/codepr/narwhal/internal/job/reportfinder"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/lib/cgroupmem"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/apiproxy"
	"github.com/codepr/narwhal/internal/workflow/commands"
	"github.com/codepr/narwhal/internal/workflow/nativecheckout"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/mask"
	"github.com/codepr/narwhal/pipeline"
)

// run is the state of one running job.
type run struct {
	task    *Task
	dir     string // the attempt's directory
	log     *joblog.Writer
	journal *Journal
	mask    *mask.Set
	host    *execHost
	stopper *stopper
	since   time.Time
	pids    pidCounter // read before the first step, if killLeftovers needs it

	checkouts *nativecheckout.Mover // nil in a job without actions

	hasSecrets bool // the job may have secrets
	restored   int  // number of steps that were restored from a checkpoint
	// checkoutRefs is the packedRefsDigest of the checkout. It is set only in a job with checkpoints.
	checkoutRefs string

	addedMasks *addmask.List
	stepLogs   []*commands.Stream // by step; nil for scripts and actions

	stepContainers *stepContainers
	apiProxy       *apiproxy.Proxy      // nil unless the job has actions
	tools          *toolServer          // nil unless the job installs missing tools
	ownership      *ownership           // nil unless Task.Chown is set
	engine         *enginesocket.Socket // nil unless the job has a private engine
	sudo           sudoServer
	values         *jobValues
	runtime        *runtimeSteps // nil without Task.Runtime

	reports         *reportfinder.Finder // nil without Task.DetectReports
	reportsUnmasked atomic.Bool          // the node lacks a masked value, so no reports are detected

	node       *channel.Client
	views      *views.Restorer // nil without Task.Views
	buildCache buildCache      // set before the first step

	credentials    *channel.CredentialClient
	subjectLogged  sync.Once
	forgeToken     forgeToken
	tokenServerEnv []string // set before the first step

	stepsDone  chan struct{} // closed when all steps have ended
	background sync.WaitGroup

	mu          sync.Mutex
	results     []fsm.StepResult    // by step
	running     map[int]RunningStep // by step
	openOutputs []*output           // outputs of finished steps that background processes still hold
	warnings    pipeline.Errors     // for the build
}

// maxWarnings is the number of warnings that an outcome has room for. The log has all.
const maxWarnings = 16

// warnf writes a warning to the job log, and adds it to the outcome, so that the build shows it.
func (r *run) warnf(format string, args ...any) {
	message := r.mask.String(fmt.Sprintf(format, args...))
	r.log.Printf("warning: %s", message)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.warnings) < maxWarnings {
		r.warnings = append(r.warnings, pipeline.Error{Message: display.Truncate(message, maxMessage)})
	}
}

// Run runs the task's steps, each after its dependencies have ended. It writes their output to the log at logPath
// and its progress to the journal at journalPath. Archives are in InDir and OutDir, next to the journal. If ctx
// ends, running steps are stopped and the outcome is Canceled. Run returns an error only if the log or the journal
// fails; a job that cannot run is reported in the outcome.
func Run(ctx context.Context, task Task, logPath, journalPath string) (fsm.Outcome, error) {
	return supervise(ctx, task, directLauncher{}, nil, logPath, journalPath)
}

// supervise implements Run with the given launcher. The task's environment overrides baseEnv.
func supervise(ctx context.Context, task Task, l launcher, baseEnv []string, logPath, journalPath string) (o fsm.Outcome, err error) {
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
	r := newRun(&task, l, log, journal)
	r.dir = filepath.Dir(journalPath)
	r.credentials = &channel.CredentialClient{In: filepath.Join(r.dir, InDir), Out: filepath.Join(r.dir, OutDir)}
	r.node = &channel.Client{In: r.credentials.In, Out: r.credentials.Out}
	r.addedMasks = &addmask.List{Mask: r.mask, Out: r.node.Out}
	r.host.env = task.jobEnv(baseEnv)
	log.Mask(r.mask)
	ctx, r.stopper = newStopper(ctx)
	defer r.stopper.close()
	r.host.killNow = r.stopper.killNow
	stopWatching := r.watchLease(ctx)
	res := r.runJob(r.recordInterrupt(ctx))
	if r.host.inContainer() {
		r.killAll() // a surviving process could write to the journal after the end record
		if err := makeRemovable(&task, r.views); err != nil {
			log.Printf("cannot make all of the job's files removable: %v", err)
		}
	}
	stopWatching()
	if err := log.Close(); err != nil && passed(res) {
		res = internalError("cannot write the job log: %v", err)
	}
	o = r.outcome(res)
	o.LogBytes, o.LogUnwritten = log.Size(), log.Unwritten()
	return o, journal.Append(Record{Kind: RecordEnd, Outcome: &o})
}

// recordInterrupt appends a RecordInterrupted to the journal if ctx ends before the steps do.
func (r *run) recordInterrupt(ctx context.Context) context.Context {
	r.background.Go(func() {
		select {
		case <-ctx.Done():
			_ = r.journal.Append(Record{Kind: RecordInterrupted}) // best effort: the end record also shows the cancellation
		case <-r.stepsDone:
		}
	})
	return ctx
}

func newRun(task *Task, l launcher, log *joblog.Writer, journal *Journal) *run {
	values := make([]string, 0, len(task.SecretValues))
	for _, value := range task.SecretValues {
		values = append(values, value)
	}
	r := &run{
		task: task, log: log, journal: journal, mask: mask.New(values), since: time.Now().UTC(),
		stepsDone: make(chan struct{}), results: make([]fsm.StepResult, len(task.Steps)), running: make(map[int]RunningStep),
		stepLogs: make([]*commands.Stream, len(task.Steps)),
	}
	if task.runtime() != nil {
		r.mask = steps.NewMask(task.SecretValues)
	}
	if r.mask == nil { // any step can add a value
		r.mask = new(mask.Set)
	}
	if len(task.Marks) > 0 && task.Members == nil {
		r.pids = readPIDCounter()
	}
	r.values = newJobValues(r)
	r.hasSecrets = len(values) > 0 || slices.ContainsFunc(task.Steps, func(s Step) bool {
		return len(s.secretNames()) > 0 || s.Plugin != nil || task.Runtime != nil
	})
	r.host = &execHost{task: task, launcher: l, logf: log.Printf, onStart: r.recordProcess,
		installLock: newInstallLock(), oom: newOOMTracker()}
	return r
}

func (r *run) outcome(res exitResult) fsm.Outcome {
	o := fsm.Outcome{
		Status: res.status, Cause: res.cause, ExitCode: res.exitCode, Message: r.mask.String(res.message), Steps: r.results,
		Warnings: r.warnings, BuildCache: r.buildCache.usage,
	}
	o.Commits = nativecheckout.CreatedCommits(append(r.checkouts.Dirs(), r.task.Dir))
	o.CheckedOut = r.checkouts.CheckedOut()
	r.values.addTo(&o)
	r.maskEarlierValues(&o)
	for _, s := range r.results {
		o.CPUTime += s.CPUTime
		o.PeakMemory = max(o.PeakMemory, s.PeakMemory)
	}
	if r.host.inContainer() {
		memory := cgroupmem.Container()
		o.MemoryShortage = memory.Kills > 0 && memory.StayedBelow(r.task.MemoryBytes) // the executor checks the parent
		o.PeakMemory = max(o.PeakMemory, memory.Peak+r.stepContainers.peak())
		o.Throttled = throttledTime() + r.stepContainers.throttledTime()
	}
	return o
}

// runJob runs the whole job: setup, steps, cleanup and archives.
func (r *run) runJob(ctx context.Context) exitResult {
	for i := range r.task.Steps { // steps that are never reached count as skipped
		r.results[i] = r.newResult(i)
	}
	r.stepContainers = newStepContainers(r)
	if res := r.mountViews(ctx); !passed(res) {
		return res
	}
	defer r.views.Close()

	closeFn, err := r.serveControl()
	if err != nil {
		return internalError("%v", err)
	}
	defer closeFn()
	defer r.startDetection()()
	r.background.Go(r.forwardCancel)

	stepsCtx, stopEngine, err := r.serveEngine(ctx)
	if err != nil {
		close(r.stepsDone)
		return internalError("%v", err)
	}
	res := r.runWithTimeout(stepsCtx)
	r.cleanUp(ctx)
	stopEngine() // its containers could change the files that are saved
	if failed, ok := errors.AsType[engineError](context.Cause(stepsCtx)); ok {
		res = failed.result
	}
	r.ownership.release()

	if err := r.addedMasks.Publish(r.task.MaskKey); err != nil { // the node must not get reports that it cannot mask
		r.warnf("no reports, artifacts or caches are saved: cannot pass the masked values to the node: %v", err)
		if passed(res) {
			return internalError("cannot pass the masked values to the node: %v", err)
		}
		return res
	}
	return r.save(ctx, r.values.readGenerated(res))
}

// runWithTimeout runs the part of the job that Task.Timeout limits: setup and steps.
func (r *run) runWithTimeout(ctx context.Context) exitResult {
	if info, err := os.Stat(r.task.Dir); err != nil || !info.IsDir() {
		return internalError("the working directory %s does not exist", r.task.Dir)
	}
	if err := r.applyRunnerProfile(); err != nil {
		return internalError("%v", err)
	}
	r.tools = r.newToolServer()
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
	stopTokens, err := r.serveIDTokens(ctx)
	if err != nil {
		return internalError("%v", err)
	}
	defer stopTokens()
	defer r.serveBuildCache(ctx)()
	r.firstForgeToken(ctx)
	if r.task.Workflow != nil {
		return r.task.withDiskLimit(ctx, r.task.root(), "the workspace", r.runWorkflow)
	}
	if r.task.Runtime != nil {
		return r.task.withDiskLimit(ctx, r.task.Dir, "the workspace", r.runWithRuntime)
	}
	return r.task.withDiskLimit(ctx, r.task.Dir, "the workspace", r.runSteps)
}

// copyInBackground keeps reading the output pipe of a finished step, which background processes still hold.
func (r *run) copyInBackground(o *output) {
	r.mu.Lock()
	r.openOutputs = append(r.openOutputs, o)
	r.mu.Unlock()
	r.background.Go(func() { o.copy(r.stepsDone) })
}

// cleanUp kills the steps' background processes, after a short time for their last output. It runs only at the end
// of the job, because a step may start a server for later steps.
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
		// Search even if all pipes are closed: a process may have left its session and redirected its output.
		n, err := r.killLeftovers()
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

// killLeftovers kills the job's remaining processes on the host, and returns their number.
func (r *run) killLeftovers() (int, error) {
	if r.task.Members == nil {
		return killListed(r.pids.newProcesses, MatchEnv(r.task.Marks))
	}
	members := func() ([]Proc, error) { return readProcs(r.task.Members()), nil }
	return killListed(members, func(Proc) bool { return true })
}

// drain reads the open outputs for at most timeout. It reports whether all writers have closed them.
func (r *run) drain(timeout time.Duration) bool {
	until, closed := time.Now().Add(timeout), true
	for _, o := range r.openOutputs {
		closed = o.drain(until) && closed
	}
	return closed
}
