package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// ProcessConfig is the operator's.
type ProcessConfig struct {
	Node fsm.NodeID
	// Attempts is the folder of the attempts' folders, in which Sweep reads what
	// an earlier narwhal started.
	Attempts string
	// Env is all that steps get to see of this machine's environment, as
	// KEY=VALUE. Empty gives a usual PATH, and / as HOME.
	Env []string
	// Nice is how much lower than narwhal's own the steps' priority is; 5 where 0.
	Nice int
	// OOMScore is the steps' oom_score_adj, from 1 to 1000; 500 where 0.
	OOMScore int
	Grace    time.Duration // between TERM and KILL; 10 s where 0
	LogLimit int64         // of a job in bytes; 64 MiB where 0
	Pids     int64         // processes and threads of a job, where it has a group; 2048 where 0
	// Binary is this program, which guards attempts that must not run twice at a time, and
	// Lease the file that says for how long they may. Without them such attempts outlive a
	// narwhal that is killed or frozen, as others do.
	Binary, Lease string
}

// Process runs steps as plain processes of this machine, in the workspace, as
// narwhal's own user. There is no isolation, nothing is installed, and there are
// neither services nor images. Where narwhal may make control groups each job has
// its own, which holds its limits and from which nothing gets away. Elsewhere what
// a job asked for is not enforced, nor how many processes it has: a user's limit of
// them counts narwhal's own, and root has none. What it leaves behind is killed then
// unless it has left its session and changed its environment, both.
type Process struct {
	cfg     ProcessConfig
	log     *slog.Logger
	cgroups cgroups
	lease   func() (*supervise.Lease, error) // nil where there is no file for it

	jobs     sync.WaitGroup
	sweeping sync.Mutex // held while it is looked for what was left, and while an attempt begins
	mu       sync.Mutex
	runs     map[fsm.AttemptRef]*processRun
	closed   bool
}

var _ Executor = (*Process)(nil)

// NewProcess makes one. Close ends what it has started.
func NewProcess(cfg ProcessConfig, log *slog.Logger) *Process {
	if len(cfg.Env) == 0 {
		cfg.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/"}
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
	p := &Process{cfg: cfg, log: log, cgroups: detectCgroups(), runs: make(map[fsm.AttemptRef]*processRun)}
	p.lease = sync.OnceValues(func() (*supervise.Lease, error) {
		if cfg.Lease == "" {
			return nil, nil
		}
		return supervise.OpenLease(cfg.Lease)
	})
	log.Warn("jobs run as processes of this machine: there is no isolation", "limits", p.Limits())
	return p
}

// Limits reports whether jobs are held to the resources that they ask for.
func (p *Process) Limits() bool { return p.cfg.Node != "" && p.cgroups.roots["memory"] != "" }

// Name is "process".
func (p *Process) Name() string { return "process" }

// Start runs the attempt within this process.
func (p *Process) Start(ctx context.Context, t Task) (Run, error) {
	if err := errors.Join(t.check(), ctx.Err()); err != nil {
		return nil, err
	}
	if message := needsContainers(t); message != "" {
		return finishedRun{fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: message}}, nil
	}
	for _, name := range []string{InDir, OutDir} {
		if err := t.mkdir(name, 0o755); err != nil {
			return nil, fmt.Errorf("start attempt %s: %w", t.Ref, err)
		}
	}
	runCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	p.sweeping.Lock() // it would take this attempt's group for one that was left
	defer p.sweeping.Unlock()
	r := &processRun{p: p, t: t, cancel: cancel, done: make(chan struct{}), now: make(chan struct{}), approvals: supervise.NewDesk()}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.runs[t.Ref] != nil {
		cancel(nil)
		return nil, fmt.Errorf("start attempt %s: it runs already, or this executor is closed", t.Ref)
	}
	p.runs[t.Ref] = r
	p.jobs.Go(func() {
		defer cancel(nil)
		r.outcome, r.err = p.supervise(runCtx, t, r.approvals)
		r.outcome.LogBytes = t.finishLog(p.cfg.LogLimit, p.log)
		p.mu.Lock()
		delete(p.runs, t.Ref)
		p.mu.Unlock()
		close(r.done)
	})
	return r, nil
}

// needsContainers says what the job asks for that is not to be had here.
func needsContainers(t Task) string {
	if n := len(t.Work.Spec.Services); n > 0 {
		return fmt.Sprintf("service %s: this node runs jobs as plain processes and has no services; "+
			"give the job labels of a node that runs containers", t.Work.Spec.Services[0].Name)
	}
	for _, step := range t.Work.Spec.Steps {
		if step.Image != "" && step.Image != t.Work.Spec.Image && step.Skip == "" {
			return fmt.Sprintf("step %s: this node runs jobs as plain processes and has no image %s; "+
				"give the job labels of a node that runs containers", step.Name, step.Image)
		}
	}
	return ""
}

// supervise runs the attempt's steps, in a group of their own where there can be one.
func (p *Process) supervise(ctx context.Context, t Task, approvals *supervise.Desk) (fsm.Outcome, error) {
	spec := supervisorTask(t, t.Workspace, p.cfg.Env, p.cfg.Grace, p.cfg.LogLimit)
	spec.Nice, spec.OOMScore = p.cfg.Nice, p.cfg.OOMScore
	spec.Where = fmt.Sprintf("node %s", t.Node)
	spec.SecretValues, spec.Desk = t.Secrets, approvals
	group := filepath.Join(groupName(p.cfg.Node), refName(t.Ref))
	release, err := p.startGuard(t, spec.Marks, p.cgroups.dirs(group))
	if err != nil {
		return nodeLost(fsm.Outcome{}, err.Error()), nil
	}
	defer release()
	if !p.Limits() {
		return supervise.Run(ctx, spec, t.log(), t.journal())
	}
	want := t.Work.Spec.Resources
	if err := p.cgroups.create(group, limits{cpu: want.CPU, memory: memoryLimit(t), pids: p.cfg.Pids}); err != nil {
		p.log.Warn("run attempt without limits", "attempt", t.Ref.String(), "error", err)
	} else {
		setCgroupPrelude(&spec, p.cgroups.dirs(group))
		spec.MemoryLimit, spec.MemoryBytes = formatBytes(memoryLimit(t)), memoryLimit(t)
		spec.Memory = func() (int64, int) { return p.cgroups.usage(group) }
	}
	o, err := supervise.Run(ctx, spec, t.log(), t.journal())
	peak, _ := p.cgroups.usage(group)
	o.PeakMemory = max(o.PeakMemory, peak)
	if err := p.cgroups.remove(group); err != nil {
		p.log.Warn("remove what a job left", "attempt", t.Ref.String(), "error", err)
	}
	return o, err
}

// enter makes each step's shell join the cgroup first, so that its child processes start there. The prelude has no
// line end, so it does not shift the line numbers in the shell's messages.
func setCgroupPrelude(spec *supervise.Task, dirs []string) {
	var script strings.Builder
	for _, dir := range dirs {
		fmt.Fprintf(&script, "echo $$ > '%s/cgroup.procs'; ", dir)
	}
	spec.Prelude = script.String()
}

// Adopt finds nothing: an attempt ends with the narwhal that runs it. Its processes
// don't, if that was killed, so they are ended before anyone hears that it is gone,
// and runs it elsewhere.
func (p *Process) Adopt(ctx context.Context, t Task) (Run, error) {
	if err := p.Sweep(ctx, nil); err != nil {
		return nil, fmt.Errorf("adopt attempt %s: %w", t.Ref, err)
	}
	t.finishLog(p.cfg.LogLimit, p.log)
	return nil, fmt.Errorf("adopt attempt %s: %w: processes don't outlive the narwhal that runs them", t.Ref, ErrGone)
}

// Close stops every attempt and waits for their ends.
func (p *Process) Close() error {
	p.mu.Lock()
	p.closed = true
	for _, r := range p.runs {
		r.cancel(&supervise.Stop{Grace: p.cfg.Grace, Now: r.now})
	}
	p.mu.Unlock()
	p.jobs.Wait()
	if p.Limits() { // the folder of the groups, which are gone
		return p.cgroups.sweep(groupName(p.cfg.Node), p.isRunning)
	}
	return nil
}
