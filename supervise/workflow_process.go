package supervise

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// The variables that name the files of a workflow's process.
const (
	githubEnvVariable    = "GITHUB_ENV"
	githubOutputVariable = "GITHUB_OUTPUT"
	githubPathVariable   = "GITHUB_PATH"
	githubStateVariable  = "GITHUB_STATE"
	stepSummaryVariable  = "GITHUB_STEP_SUMMARY"
)

var workflowFileVariables = []string{
	githubEnvVariable, githubOutputVariable, githubPathVariable, githubStateVariable, stepSummaryVariable,
}

// scriptDescriptor is the file descriptor from which a shell reads its script. Scripts use the low ones themselves.
const scriptDescriptor = 31

func (h *workflowHost) Files() map[string]string {
	files, paths := h.files(), make(map[string]string)
	for _, variable := range workflowFileVariables {
		paths[variable] = files.path(variable)
	}
	return paths
}

func (h *workflowHost) LookPath(name, path string) string {
	return h.run.host.lookShell(name, []string{"PATH=" + h.run.tools.withShims(path, nil)})
}

func (h *workflowHost) Run(ctx context.Context, p steps.Process) (steps.Result, steps.FileValues) {
	files := h.files()
	h.processes++
	defer files.remove(workflowFileVariables)
	res := h.runProcess(ctx, p, files)
	h.used.add(res.usage)
	res.command = p.Command
	if res.message != "" {
		res.message = cmp.Or(h.run.describeCommand("", res), res.message)
	}
	h.run.values.addSummary(files)
	values := files.workflowValues()
	values.Built = res.built
	return stepsResult(res), values
}

func (h *workflowHost) runProcess(ctx context.Context, p steps.Process, files valueFiles) exitResult {
	r := h.run
	_, err := files.create(workflowFileVariables)
	if err == nil {
		p.Env, err = r.withAPIProxy(ctx, p)
	}
	if err != nil {
		p.Output.Close()
		return internalError("%v", err)
	}
	if p.Container != "" {
		if p.Build == nil || p.Build.Program != nil { // a Docker action, which gets none of the job's base variables
			p.Env = slices.Concat(r.tokenServerEnv, p.Env)
		}
		return r.runInContainer(ctx, h.index(), p)
	}

	split := newSplitWatcher(append(slices.Clip(p.Argv), "-c"), p.Script, p.Dir, p.Env)
	env := mergeEnv(p.Env, r.toolsEnv(p.Env), r.tools.prepare(p), r.task.Marks)
	missing := &missingCommands{host: r.host, env: env}
	out, err := openOutput(watchedSink{p.Output, split.tee(missing.tee(p.Output.Write))})
	if err != nil {
		return internalError("%v", err)
	}
	defer localStepRunner{r, out}.close()
	argv := p.Argv
	if p.Script != "" {
		// The added code has no line end, so it does not shift the line numbers in the shell's messages.
		if out.script, err = memoryFile(r.task.oomScoreCommand() + r.task.Prelude + p.Script); err != nil {
			return internalError("%v", err)
		}
		defer func() { _ = out.script.Close() }() // nothing is buffered
		argv = append(slices.Clip(argv), "/proc/self/fd/"+strconv.Itoa(scriptDescriptor))
	}

	defer missing.logHints()
	return r.tools.result(split.result(r.host.commandIn(ctx, p.Dir, h.index(), argv, env, out)))
}

// memoryFile returns a file with the given text that is in no directory and on no disk.
func memoryFile(text string) (*os.File, error) {
	fd, err := unix.MemfdCreate("script", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create the step's script: %w", err)
	}
	file := os.NewFile(uintptr(fd), "script")
	if _, err := file.WriteString(text); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("write the step's script: %w", err)
	}
	return file, nil
}

// withScript adds a script to the file descriptors of a process.
func withScript(files []uintptr, script *os.File) []uintptr {
	const closed = ^uintptr(0)
	return slices.Concat(files, slices.Repeat([]uintptr{closed}, scriptDescriptor-len(files)), []uintptr{script.Fd()})
}

// joinCgroups moves a workflow's process into the job's cgroups. A shell with a script does that itself, with Task.Prelude.
func (t *Task) joinCgroups(pid int) {
	for _, dir := range t.runtime().Cgroups {
		_ = os.WriteFile(dir+"/cgroup.procs", []byte(strconv.Itoa(pid)), 0o644) // it fails if the process has exited
	}
}

// workflowValues reads the files of a workflow's process. An invalid file does not affect the others.
func (f valueFiles) workflowValues() (values steps.FileValues) {
	read := func(variable string) []byte {
		data, err := f.readWhole(variable)
		values.Err = cmp.Or(values.Err, err)
		return bytes.ToValidUTF8(textfile.Decode(data), []byte("\ufffd")) // GitHub accepts any bytes
	}
	assignments := func(variable string) map[string]string {
		parsed, err := parseValueFile(variable, read(variable), checkNotEmpty)
		values.Err = cmp.Or(values.Err, err)
		return parsed
	}
	values.Env = assignments(githubEnvVariable)
	values.Outputs = assignments(githubOutputVariable)
	values.State = assignments(githubStateVariable)
	values.Path = slices.DeleteFunc(textfile.Lines(read(githubPathVariable)), func(line string) bool { return line == "" })
	return values
}

func checkNotEmpty(name string) error {
	if name == "" || strings.ContainsRune(name, 0) {
		return errors.New("the name is missing; write name=value")
	}
	return nil
}

// interruptFirst sends SIGINT to a workflow's process group that is canceled or has timed out, as GitHub does, and
// gives its leader three quarters of the grace period to exit. It returns the stop with the time that remains for
// SIGTERM. A job that is stopped or fenced gets no SIGINT.
func (h *execHost) interruptFirst(ctx context.Context, pid int, exited <-chan struct{}) *Stop {
	stop := *h.task.stopCause(ctx)
	if _, requested := errors.AsType[*Stop](context.Cause(ctx)); h.task.Workflow == nil || requested && !stop.cleanup {
		return &stop
	}
	h.signal(pid, syscall.SIGINT)
	timer := time.NewTimer(stop.Grace * 3 / 4)
	defer timer.Stop()
	select {
	case <-exited:
	case <-timer.C:
	case <-stop.Now:
	case <-h.killNow:
	}
	stop.Grace /= 4
	return &stop
}
