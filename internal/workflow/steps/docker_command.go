package steps

// This file explains the failure of a docker command in a job without an engine.

import (
	_ "embed" // for dockerScript
	"errors"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
)

//go:embed docker.sh
var dockerScript []byte

const deniedExitCode = 126 // of dockerScript

// watchDocker puts dockerScript first in a process's PATH, if the process names a docker command or could find one.
// explain adds the reason to the result of a process that failed after a command was denied.
func (r *runner) watchDocker(p *Process, env map[string]string) (explain func(Result) Result) {
	unchanged := func(res Result) Result { return res }
	if r.job.Docker.NoEngine == "" || p.Container != "" ||
		workflow.EngineCommand(p.Command) == "" && r.Host.LookPath("docker", env["PATH"]) == "" {
		return unchanged
	}
	reason := "docker needs an engine, and the job has none: " + r.job.Docker.NoEngine
	dir, err := writeDockerScript(r.job.Temp, reason)
	if err != nil {
		return unchanged // the command still fails
	}
	env["PATH"] = dir + ":" + env["PATH"]

	return func(res Result) Result {
		_, err := os.Lstat(filepath.Join(dir, "denied"))
		_ = os.RemoveAll(dir) // or else with the job's directory
		switch {
		case err != nil || res.Cause != fsm.CauseFailure:
		case res.ExitCode == deniedExitCode:
			res.Status, res.Cause, res.Message = fsm.Errored, fsm.CauseDenied, reason
		default: // the process may only have looked for an engine
			res.Message += "; " + reason
		}
		return res
	}
}

func writeDockerScript(temp, reason string) (dir string, err error) {
	if dir, err = os.MkdirTemp(temp, "_docker"); err != nil {
		return "", err
	}
	return dir, errors.Join(
		os.Chmod(dir, 0o777), // a step may change its user
		os.WriteFile(filepath.Join(dir, "reason"), []byte(reason+"\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "docker"), dockerScript, 0o755), os.Symlink("docker", filepath.Join(dir, "docker-compose")),
	)
}
