package supervise

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/job/script"
	"github.com/codepr/narwhal/pipeline"
)

// execHost runs commands, either directly on the host or as the first process of a container. It can run several
// commands at a time.
type execHost struct {
	task     *Task
	launcher launcher
	env      []string                    // common to all steps
	logf     func(f string, args ...any) // writes a narwhal message to the job log
	onStart  func(step, pid int)
	killNow  <-chan struct{} // closing it ends all grace periods; may be nil
	// installLock serializes package installs, which would otherwise conflict. Receiving its only value takes the
	// lock. The value says whether the package lists have been refreshed.
	installLock chan bool
	oom         *oomTracker         // shared by all execHosts in the container
	builder     *imagebuild.Builder // if set, it runs in place of any step
	build       *imagebuild.Request // for the builder
	action      *actionProcess      // if set, it runs in place of the step

	mu       sync.Mutex
	sessions []int // sessions whose leader exited and left processes behind
}

// inContainer reports whether this process is the first process of the job's own container. PID 1 alone does not
// prove that: a narwhal that uses the process executor may itself be the first process of a container.
func (h *execHost) inContainer() bool {
	_, inProcess := h.launcher.(directLauncher)
	return !inProcess && os.Getpid() == 1
}

func newInstallLock() chan bool {
	c := make(chan bool, 1)
	c <- false
	return c
}

// runOnce installs a step's dependencies and runs its commands once. secrets override the step's environment.
func (h *execHost) runOnce(ctx context.Context, i int, step *Step, secrets []string, out *output) exitResult {
	ctx, cancel := withTimeout(ctx, step.Timeout, errStepTimeout)
	defer cancel()
	env := h.env
	if len(step.Env)+len(secrets) > 0 {
		env = mergeEnv(h.env, step.Env, secrets)
	}
	if h.builder != nil {
		return h.runBuild(ctx, i, env, mergeEnv(h.task.Env, secrets), out)
	}
	if h.action != nil {
		return h.runAction(ctx, i, env, out)
	}
	if res, ok := h.checkWorkdir(step); !ok {
		return res
	}
	if step.Plugin != nil {
		return h.runPlugin(ctx, i, step, env, out)
	}
	argv := h.shell(step)
	path := h.lookShell(argv[0], env)
	if path == "" {
		return configError("%s has no %s in its PATH: %s", h.task.where(), argv[0], missingShellAdvice(step))
	}
	used, res, ok := h.install(ctx, i, step, env, out)
	if !ok {
		return res
	}
	if step.InstallOnly {
		return exitResult{status: fsm.Passed}
	}
	if err := checkCommands(step.Command); err != nil {
		return configError("%v", err)
	}
	argv[0] = path
	if len(step.Entrypoint) > 0 {
		res = h.runWrapped(ctx, i, step, argv, env, out)
	} else {
		res = h.runScript(ctx, i, step, argv, env, out)
	}
	res.usage.add(used)
	return res
}

// runScript runs a step's commands in the given shell, and echoes each command when it starts.
func (h *execHost) runScript(ctx context.Context, i int, step *Step, shell, env []string, out *output) exitResult {
	sc, current := script.New(step.Command), ""
	started := func(command string) {
		current = command
		out.sink.Command(command)
	}
	started(sc.Commands[0])
	split := h.watchSplit(step, env)
	missing := &missingCommands{host: h, env: env}
	defer missing.logHints()
	out.scanner = sc.Scanner(split.tee(missing.tee(out.sink.Write)), started)
	args := sc.Args(shell[0])
	args[0] = h.task.oomScoreCommand() + h.task.Prelude + split.guard() + args[0]
	res := h.commandIn(ctx, h.workdir(step), i, append(shell, args...), env, out)
	out.scanner, res.command = nil, current
	return split.result(res)
}

// shell returns the command line of the step's shell, without the script.
func (h *execHost) shell(step *Step) []string {
	switch {
	case step.Shell == pipeline.ShellBash:
		return []string{"bash", "-eo", "pipefail", "-c"}
	case h.task.Shell != "":
		return []string{h.task.Shell, "-e", "-c"}
	default:
		return []string{"sh", "-e", "-c"}
	}
}

// missingShellAdvice tells the user what to do if the step's shell is not found.
func missingShellAdvice(step *Step) string {
	if step.Shell == pipeline.ShellBash {
		return "install bash, or remove `shell: bash`"
	}
	return "steps need a shell, so use an image that has one"
}

func (h *execHost) lookShell(name string, env []string) string {
	if path := lookPath(name, env); path != "" {
		return path
	}
	if path := "/bin/" + name; (name == "sh" || name == "bash") && executable(path) {
		return path
	}
	return ""
}

// checkCommands returns an error if the entries cannot be passed to a shell.
func checkCommands(entries []string) error {
	switch text := strings.Join(entries, "\n"); {
	case strings.ContainsRune(text, 0):
		return fmt.Errorf("the command contains a NUL byte")
	case len(text) > pipeline.MaxScript:
		return fmt.Errorf("the command is longer than %d KiB; move it to a script in the repository", pipeline.MaxScript>>10)
	}
	return nil
}

func passed(res exitResult) bool { return res.status == fsm.Passed }
