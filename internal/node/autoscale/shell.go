package autoscale

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	maxOutput    = 4 << 20 // bytes of a list
	maxLogged    = 4 << 10 // bytes from the end of the standard error
	maxErrorLine = 400     // bytes
)

// shell runs the commands of pools.
type shell struct {
	clusterID, url, dir string
	nodeURLs            func() []string
	log                 *slog.Logger
}

func (s shell) removeFiles() { os.RemoveAll(s.dir) }

// run returns the standard output of a list command. The error is for users, and does not contain the token.
func (s shell) run(ctx context.Context, t task) (string, error) {
	env := slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "NARWHAL_") // the node's flags include secrets
	})
	env = append(env, "NARWHAL_POOL="+t.pool.Name, "NARWHAL_MACHINE_PREFIX="+machinePrefix(s.clusterID, t.pool.Name))
	script := t.pool.List
	if t.op != opList {
		s.log.Info("running a pool's command", "command", t.op, "machine", t.machine)
		env, script = append(env, "NARWHAL_MACHINE="+t.machine), t.pool.Destroy
	}
	if t.op == opCreate {
		dir := filepath.Join(s.dir, t.machine)
		defer os.RemoveAll(dir)
		variables, err := s.writeFiles(dir, t)
		if err != nil {
			return "", fmt.Errorf("create: %w", err)
		}
		env, script = append(env, variables...), t.pool.Create
	}
	stdout, stderr := &tail{limit: maxOutput}, &tail{limit: maxLogged}
	err := runScript(ctx, t.pool.CommandTimeout, script, env, stdout, stderr)
	if err == nil && t.op == opList && stdout.cut {
		err = fmt.Errorf("its output exceeds %s", display.Bytes(maxOutput))
	}
	if err != nil {
		return "", s.describe(ctx, t, err, stderr)
	}
	return string(stdout.data), nil
}

// writeFiles stores the token and the cloud-init file of a machine, and returns the variables of its create command.
func (s shell) writeFiles(dir string, t task) ([]string, error) {
	command := workerCommand(t.pool, s.url, s.nodeURLs())
	config, err := cloudInit(t.pool, command, t.token)
	if err != nil {
		return nil, err
	}
	tokenFile, configFile := filepath.Join(dir, "token"), filepath.Join(dir, "cloud-init.yml")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	variables := []string{
		"NARWHAL_TOKEN_FILE=" + tokenFile, "NARWHAL_CLOUD_INIT_FILE=" + configFile, "NARWHAL_WORKER_COMMAND=" + command,
	}
	err = errors.Join(os.WriteFile(tokenFile, []byte(t.token+"\n"), 0o600), os.WriteFile(configFile, config, 0o600))
	return variables, err
}

// describe logs the standard error of a failed command, and returns an error with its last line.
func (s shell) describe(ctx context.Context, t task, err error, stderr *tail) error {
	text := string(stderr.data)
	if t.token != "" {
		if stderr.cut { // it may start in the middle of the token
			text = strings.TrimLeftFunc(text, func(r rune) bool { return strings.ContainsRune(t.token, r) })
		}
		text = strings.ReplaceAll(text, t.token, "***")
	}
	text = strings.TrimSpace(text)
	if ctx.Err() == nil {
		s.log.Warn("a pool's command failed", "pool", t.pool.Name, "command", t.op, "machine", t.machine,
			"error", err, "stderr", text)
	}
	if last := display.Line(text[strings.LastIndexAny(text, "\r\n")+1:], maxErrorLine); last != "" {
		return fmt.Errorf("%s: %w: %s", t.op, err, last)
	}
	return fmt.Errorf("%s: %w", t.op, err)
}

// runScript runs a script in its own process group, which it kills after the timeout or when ctx is done.
func runScript(ctx context.Context, timeout time.Duration, script string, env []string, stdout, stderr *tail) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-euc", script)
	cmd.Env, cmd.Stdout, cmd.Stderr = env, stdout, stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	switch err := cmd.Run(); {
	case errors.Is(err, exec.ErrWaitDelay): // it has succeeded, but a process that it started still has its output
		return nil
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("timed out after %s", timeout)
	default:
		return err
	}
}

// tail keeps the last bytes that are written to it.
type tail struct {
	limit int
	data  []byte
	cut   bool
}

func (t *tail) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	if extra := len(t.data) - t.limit; extra > 0 {
		t.data, t.cut = t.data[extra:], true
	}
	return len(p), nil
}
