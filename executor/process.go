package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/supervise"
)

// ProcessConfig configures the process executor.
type ProcessConfig struct {
	Node fsm.NodeID
	// Attempts is the parent of the attempts' directories. Sweep reads the journals there to find the processes that
	// an earlier narwhal started.
	Attempts string
	// Env is the only part of the host's environment that steps see, as KEY=VALUE entries. PATH defaults to the
	// standard directories.
	Env []string
	// Home is the HOME of all attempts, unless Env has one. By default, each attempt gets an empty directory.
	Home string
	// Nice is added to narwhal's own nice value for the steps. It defaults to 5.
	Nice int
	// OOMScore is the steps' usual oom_score_adj, from 1 to 1000. It defaults to 500.
	OOMScore int
	Grace    time.Duration // between SIGTERM and SIGKILL; default 10 s
	LogLimit int64         // bytes per job; default 64 MiB
	// Pids limits the processes and threads of a job, and defaults to 2048. A job without a cgroup has no limit,
	// because RLIMIT_NPROC would also count narwhal's threads.
	Pids int64
	CPU  int64 // milli-CPU for all jobs together, if they have cgroups; 0 means the whole host
	// Binary is the path of the narwhal binary, which runs Guard for attempts that must not run twice at the same
	// time. Lease is the path of the node's lease file. If they are empty, such attempts keep running when narwhal
	// is killed or frozen.
	Binary, Lease string
}

// Process is an Executor that runs steps as plain processes on this host, in the workspace and as narwhal's user. It
// has no isolation, installs no packages, and supports neither services nor images.
//
// If narwhal may create cgroups, each job gets one, which enforces its limits and contains all of its processes.
// Otherwise no limit is enforced, not even on the number of processes: RLIMIT_NPROC would count narwhal's own, and
// does not apply to root. A leftover process then escapes being killed only if it has both left its session and
// changed its environment.
type Process struct {
	cfg     ProcessConfig
	log     *slog.Logger
	cgroups cgroups
	lease   func() (*supervise.Lease, error) // returns nil if cfg.Lease is empty

	cpuBudget cpuBudget

	jobs    sync.WaitGroup
	sweepMu sync.Mutex // held during Sweep and while an attempt starts
	mu      sync.Mutex
	runs    map[fsm.AttemptRef]*processRun
	closed  bool
}

var _ Executor = (*Process)(nil)

// NewProcess returns a process executor. Call Close to stop its attempts. Without root, it enforces limits only after
// PrepareProcess.
func NewProcess(cfg ProcessConfig, log *slog.Logger) *Process {
	if !slices.ContainsFunc(cfg.Env, func(entry string) bool { return strings.HasPrefix(entry, "PATH=") }) {
		cfg.Env = append([]string{"PATH=" + defaultPath}, cfg.Env...)
	}
	if cfg.Nice == 0 {
		cfg.Nice = 5
	}
	if cfg.OOMScore == 0 {
		cfg.OOMScore = 500
	}
	if cfg.Grace == 0 {
		cfg.Grace = supervise.DefaultGrace
	}
	if cfg.Pids == 0 {
		cfg.Pids = DefaultPids
	}
	p := &Process{cfg: cfg, log: log, cgroups: findProcessCgroups().usable(), runs: make(map[fsm.AttemptRef]*processRun)}
	p.lease = sync.OnceValues(func() (*supervise.Lease, error) {
		if cfg.Lease == "" {
			return nil, nil
		}
		return supervise.OpenLease(cfg.Lease)
	})
	log.Warn("jobs run as plain processes on this host, without isolation", "limits", p.Limits())
	return p
}

// Limits reports whether the jobs' resource limits are enforced.
func (p *Process) Limits() bool { return p.cfg.Node != "" && p.cgroups.roots["memory"] != "" }

// Name returns "process".
func (p *Process) Name() string { return "process" }

// Start starts the attempt, with its supervisor inside this process.
func (p *Process) Start(ctx context.Context, t Task) (Run, error) {
	if err := errors.Join(t.check(), ctx.Err()); err != nil {
		return nil, setupError{err}
	}
	if message := needsContainers(t); message != "" {
		return finishedRun{fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: message}}, nil
	}
	if failed := t.loadWorkflow(); failed != nil {
		return finishedRun{*failed}, nil
	}
	for name, mode := range map[string]fs.FileMode{InDir: 0o755, OutDir: 0o755, homeDir: 0o700} {
		if err := t.mkdir(name, mode); err != nil {
			return nil, fmt.Errorf("start attempt %s: %w", t.Ref, setupError{err})
		}
	}
	runCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	p.sweepMu.Lock() // a concurrent Sweep would remove this attempt's cgroup
	defer p.sweepMu.Unlock()
	r := &processRun{
		p: p, t: t, cancel: cancel, approvals: supervise.NewApprovals(),
		done: make(chan struct{}), killNow: make(chan struct{}), cancels: make(chan time.Duration, 1),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.runs[t.Ref] != nil {
		cancel(nil)
		return nil, fmt.Errorf("start attempt %s: it is already running, or the executor is closed", t.Ref)
	}
	p.runs[t.Ref] = r
	p.jobs.Go(func() {
		defer cancel(nil)
		r.outcome, r.err = p.supervise(runCtx, t, r)
		r.outcome.LogBytes = t.finishLog(p.cfg.LogLimit, p.log)
		p.mu.Lock()
		delete(p.runs, t.Ref)
		p.mu.Unlock()
		close(r.done)
	})
	return r, nil
}

// needsContainers returns an error message if the job uses a feature that needs containers, and "" otherwise.
func needsContainers(t Task) string {
	if n := len(t.Work.Spec.Services); n > 0 {
		key := "labels"
		if t.Work.Spec.Workflow != nil {
			key = "runs-on"
		}
		return fmt.Sprintf("service %s: this node runs jobs as plain processes and cannot start services; "+
			"use %s to select a node that runs containers", t.Work.Spec.Services[0].Name, key)
	}
	for _, step := range t.Work.Spec.Steps {
		if step.Build != nil && step.Skip == "" {
			return fmt.Sprintf("step %s: this node runs jobs as plain processes and cannot build images", step.Name)
		}
		if step.Plugin != nil && step.Skip == "" {
			return fmt.Sprintf("step %s: this node runs jobs as plain processes and cannot run the plugin %s; "+
				"use labels to select a node that runs containers", step.Name, step.Image)
		}
		if step.Image != "" && step.Image != t.Work.Spec.Image && step.Skip == "" {
			return fmt.Sprintf("step %s: this node runs jobs as plain processes and cannot use image %s; "+
				"use labels to select a node that runs containers", step.Name, step.Image)
		}
	}
	return unsupportedByProcesses(t.Work.Spec)
}

// homeDir is the steps' home directory, within the attempt's directory.
const homeDir = "home"

// baseEnv returns the variables that the job's environment overrides.
func (p *Process) baseEnv(t Task) []string {
	return append([]string{"HOME=" + cmp.Or(p.cfg.Home, filepath.Join(t.Dir, homeDir))}, p.cfg.Env...)
}

// supervise runs the attempt's steps, in their own cgroup if possible.
func (p *Process) supervise(ctx context.Context, t Task, r *processRun) (fsm.Outcome, error) {
	env, err := hostCAEnv(t, p.baseEnv(t))
	if err != nil {
		return nodeLost(fsm.Outcome{}, err.Error()), nil
	}
	spec := supervisorTask(t, t.Workspace, env, p.cfg.Grace, p.cfg.LogLimit)
	if err := errors.Join(p.prepareSplit(t, &spec), t.addWorkflow(&spec, t.Dir)); err != nil {
		return nodeLost(fsm.Outcome{}, err.Error()), nil
	}
	spec.BuildCache = buildcache.NewSpec(t.Work.Spec.BuildCache, p.binaryCommand())
	spec.Nice, spec.OOMScore = p.cfg.Nice, t.oomScore(0, p.cfg.OOMScore)
	spec.Where = fmt.Sprintf("node %s", t.Node)
	spec.SecretValues, spec.Desk = t.supervisorSecrets(), r.approvals
	spec.Cancel = r.cancels
	group := filepath.Join(groupName(p.cfg.Node), refName(t.Ref))
	release, err := p.startGuard(t, spec.Marks, p.cgroups.dirs(group))
	if err != nil {
		return nodeLost(fsm.Outcome{}, err.Error()), nil
	}
	defer release()
	if !p.Limits() {
		return supervise.Run(ctx, spec, t.log(), t.journal())
	}
	return p.superviseInCgroup(ctx, t, spec, group)
}

// superviseInCgroup runs the steps in a new cgroup with the job's limits, and then removes it.
func (p *Process) superviseInCgroup(ctx context.Context, t Task, spec supervise.Task, group string) (fsm.Outcome, error) {
	cpus, job := cpuCapacity{host: int64(runtime.NumCPU()) * 1000, offer: p.cfg.CPU}, t.Work.Spec
	jobLimits := limits{cpu: cpus.limit(job), shares: cpus.shares(job), memory: memoryLimit(t), pids: p.cfg.Pids}
	var tracking sync.WaitGroup
	defer tracking.Wait()
	trackCtx, stopTracking := context.WithCancel(context.WithoutCancel(ctx))
	defer stopTracking()
	if err := p.cgroups.create(group, jobLimits); err != nil {
		p.log.Warn("cannot create cgroup; running the attempt without limits", "attempt", t.Ref.String(), "error", err)
	} else {
		setCgroupPrelude(&spec, p.cgroups.dirs(group))
		spec.MemoryLimit, spec.MemoryBytes = display.Bytes(memoryLimit(t)), memoryLimit(t)
		spec.Memory = func() (int64, int) {
			memory := p.cgroups.memory(group)
			return memory.Peak, memory.Kills
		}
		spec.Members = func() []int { return groupMembers(filepath.Join(p.cgroups.roots["memory"], group)) }
		setLimit := func(limit int64) error { return p.cgroups.apply(group, limits{cpu: limit}) }
		tracking.Go(func() { p.cpuBudget.track(trackCtx, cpus, t, p.log, setLimit) })
	}
	o, err := supervise.Run(ctx, spec, t.log(), t.journal())
	p.cgroups.addUsage(&o, group)
	o = p.cgroups.checkShortage(t, o, group)
	if err := p.cgroups.remove(group); err != nil {
		p.log.Warn("cannot remove the job's cgroup", "attempt", t.Ref.String(), "error", err)
	}
	return o, err
}

// setCgroupPrelude makes each step's shell join the cgroup first, so that its child processes start there. The
// prelude has no line end, so it does not shift the line numbers in the shell's messages.
func setCgroupPrelude(spec *supervise.Task, dirs []string) {
	var script strings.Builder
	for _, dir := range dirs {
		fmt.Fprintf(&script, "echo $$ > '%s/cgroup.procs'; ", dir)
	}
	spec.Prelude += script.String()
	if job := runtimeOf(spec); job != nil {
		job.Cgroups = dirs
	}
}

// Adopt never resumes an attempt, because its supervisor ended with the narwhal process. The steps may still be
// running if that process was killed. Adopt kills them before it returns ErrGone, because the job may then be
// rescheduled.
func (p *Process) Adopt(ctx context.Context, t Task) (Run, error) {
	if err := p.Sweep(ctx, nil); err != nil {
		return nil, fmt.Errorf("adopt attempt %s: %w", t.Ref, err)
	}
	t.finishLog(p.cfg.LogLimit, p.log)
	return nil, fmt.Errorf("adopt attempt %s: %w: the process executor cannot resume a job after a restart", t.Ref, ErrGone)
}

// Close stops all attempts and waits for them to end.
func (p *Process) Close() error {
	p.mu.Lock()
	p.closed = true
	for _, r := range p.runs {
		r.cancel(&supervise.Stop{Grace: p.cfg.Grace, Now: r.killNow})
	}
	p.mu.Unlock()
	p.jobs.Wait()
	return p.sweepCgroups() // the parent cgroups are now empty
}
