package supervise

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/script"
	"github.com/codepr/narwhal/pipeline"
)

// site is where commands run: this machine, or the container whose first process
// this is. Several may run at a time.
type execHost struct {
	task     *Task
	launcher launcher
	env      []string                    // of all steps
	logf     func(f string, args ...any) // narwhal's own words
	started  func(step, pid int)
	now      <-chan struct{} // ends every grace early; may be nil
	// installs holds one value: whether the installer's lists are fresh. Who has
	// taken it installs; two at a time would be in each other's way.
	installLock chan bool
	oom         *oomTracker // of all sites in the container

	mu       sync.Mutex
	sessions []int // led by processes that have ended, but left others behind
}

// contained reports whether this process is the first of a container that is the job's
// own. A narwhal that runs jobs within itself may be the first process of one, too.
func (h *execHost) inContainer() bool {
	_, inProcess := h.launcher.(directLauncher)
	return !inProcess && os.Getpid() == 1
}

func newInstallLock() chan bool {
	c := make(chan bool, 1)
	c <- false
	return c
}

// try installs what a step needs and runs its commands, once. secrets are laid
// over its environment.
func (h *execHost) runOnce(ctx context.Context, i int, step *Step, secrets []string, out *output) exitResult {
	ctx, cancel := withTimeout(ctx, step.Timeout, errStepTimeout)
	defer cancel()
	env := h.env
	if len(step.Env)+len(secrets) > 0 {
		env = mergeEnv(h.env, step.Env, secrets)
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
	if err := checkCommands(step.Command); err != nil {
		return configError("%v", err)
	}
	argv[0] = path
	res = h.runScript(ctx, i, argv, script.New(step.Command), env, out)
	res.usage.add(used)
	return res
}

// runScript runs a script in the given shell, and echoes each command when it starts.
func (h *execHost) runScript(ctx context.Context, i int, shell []string, sc *script.Script, env []string, out *output) exitResult {
	var current string
	started := func(command string) {
		current = command
		out.sink.Command(command)
	}
	started(sc.Commands[0])
	out.scanner = sc.Scanner(out.sink.Write, started)
	args := sc.Args(shell[0])
	args[0] = h.task.Prelude + args[0]
	res := h.command(ctx, i, append(shell, args...), env, out)
	out.scanner, res.command = nil, current
	return res
}

// shell is what runs the step's commands, which are its last argument.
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

// noShell is what there is to do where a step's shell isn't there.
func missingShellAdvice(step *Step) string {
	if step.Shell == pipeline.ShellBash {
		return "use one that has, or leave out `shell: bash`"
	}
	return "a step needs a shell: use an image that has one"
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
		return fmt.Errorf("its command holds a NUL byte")
	case len(text) > pipeline.MaxScript:
		return fmt.Errorf("its command is longer than %d KiB: put it into a file of the repository", pipeline.MaxScript>>10)
	}
	return nil
}

func passed(res exitResult) bool { return res.status == fsm.Passed }
