package supervise

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/script"
)

// workdir returns the directory in which a step's commands start.
func (h *execHost) workdir(step *Step) string {
	if filepath.IsAbs(step.Workdir) {
		return step.Workdir
	}
	return filepath.Join(h.task.Dir, step.Workdir)
}

// checkWorkdir returns an error result and false if the step's directory is missing.
func (h *execHost) checkWorkdir(step *Step) (exitResult, bool) {
	if step.Workdir == "" {
		return exitResult{}, true
	}
	info, err := os.Stat(h.workdir(step))
	return configError("workdir %s is not a directory in the workspace or in %s; create it in an earlier step",
		step.Workdir, h.task.where()), err == nil && info.IsDir()
}

// runWrapped is like runScript, but passes the shell's command line to the step's entrypoint. The script starts with an
// extra command, whose end shows that the entrypoint has started the shell.
func (h *execHost) runWrapped(ctx context.Context, i int, step *Step, shell, env []string, out *output) exitResult {
	argv := slices.Clone(step.Entrypoint)
	if strings.Contains(argv[0], "/") && !filepath.IsAbs(argv[0]) {
		argv[0] = filepath.Join(h.workdir(step), argv[0])
	}
	if argv[0] = lookPath(argv[0], env); argv[0] == "" {
		return configError("the entrypoint %s is not an executable file in %s", step.Entrypoint[0], h.task.where())
	}
	if expectsScript(argv) {
		argv = append(argv, `exec "$@"`, argv[0])
	}
	if h.task.Prelude != "" { // it must run before the entrypoint
		argv = slices.Concat(shell, []string{h.task.Prelude + `exec "$@"`, shell[0]}, argv)
	}
	sc, current := script.New(append([]string{":"}, step.Command...)), ""
	split := h.watchSplit(step, env)
	missing := &missingCommands{host: h, env: env}
	defer missing.logHints()
	out.scanner = sc.Scanner(split.tee(missing.tee(out.sink.Write)), func(command string) {
		current = command
		out.sink.Command(command)
	})
	args := sc.Args(shell[0])
	args[0] = h.task.oomScoreCommand() + split.guard() + args[0]
	res := h.commandIn(ctx, h.workdir(step), i, slices.Concat(argv, shell, args), env, out)
	out.scanner, res.command = nil, current
	switch {
	case current != "":
	case passed(res):
		return configError(`the entrypoint %s exited without running the step; it must run its arguments, as exec "$@" does`,
			step.Entrypoint[0])
	default:
		res.command = strings.Join(step.Entrypoint, " ")
	}
	return split.result(res)
}

// expectsScript reports whether argv is a shell whose next argument is a script, such as "bash -lc".
func expectsScript(argv []string) bool {
	last := argv[len(argv)-1]
	isShell := func(arg string) bool {
		return slices.Contains([]string{"sh", "ash", "dash", "bash", "ksh", "zsh"}, filepath.Base(arg))
	}
	return strings.HasPrefix(last, "-") && !strings.HasPrefix(last, "--") && strings.Contains(last, "c") &&
		slices.ContainsFunc(argv, isShell)
}
