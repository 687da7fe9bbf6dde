package supervise

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/remoteexec"
)

// hangupGrace is how long programs have to exit after the client disconnects.
const hangupGrace = 2 * time.Second

// exitNotFound is the exit status that shells use for "command not found".
const exitNotFound = 127

// ShellMain serves one ExecRequest on standard input and output. The command gets the job's workspace and
// environment, but none of its secrets. In a container, dir is the attempt's directory, as for Main. If dir is
// empty, the command inherits this process's working directory and environ. All processes of the session are stopped
// when standard input closes.
func ShellMain(ctx context.Context, dir string, environ []string) int {
	env, workDir := environ, ""
	if dir != "" {
		task, err := readSpec(dir)
		if err != nil {
			fmt.Fprintln(os.Stderr, "narwhal:", err)
			return exitInternal
		}
		env, workDir = task.jobEnv(environ), task.Dir
	}
	if err := serveExec(ctx, os.Stdin, os.Stdout, workDir, env); err != nil {
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	}
	return 0
}

// serveExec reads a request from in, runs it, and returns when the command has exited. The caller must then close
// in, because a goroutine may still be reading from it.
func serveExec(ctx context.Context, in io.Reader, out io.Writer, dir string, env []string) error {
	dec, enc := remoteexec.NewDecoder(bufio.NewReader(in)), remoteexec.NewEncoder(out)
	kind, payload, err := dec.Next()
	if err != nil {
		return fmt.Errorf("read exec request: %w", err)
	}
	var req ExecRequest
	if err := json.Unmarshal(payload, &req); err != nil || kind != remoteexec.FrameExec {
		return errors.New("read exec request: the first frame is not a valid request")
	}
	cmd, err := execCommand(req, dir, env)
	if err != nil {
		return enc.SendJSON(remoteexec.FrameExit, remoteexec.Exit{Status: exitNotFound, Message: err.Error()})
	}
	session := &execSession{cmd: cmd, enc: enc}
	if err := session.start(req); err != nil {
		return enc.SendJSON(remoteexec.FrameExit, remoteexec.Exit{Status: exitNotFound, Message: err.Error()})
	}
	disconnected := make(chan struct{})
	var listening sync.WaitGroup // not waited for: it ends when the caller closes in
	listening.Go(func() {
		defer close(disconnected)
		session.readInput(dec)
	})
	return enc.SendJSON(remoteexec.FrameExit, remoteexec.Exit{Status: session.wait(ctx, disconnected)})
}

// execCommand builds the command to run. No part of the request is interpreted by a shell.
func execCommand(r ExecRequest, dir string, env []string) (*exec.Cmd, error) {
	if r.Terminal != "" {
		env = mergeEnv(env, []string{"TERM=" + r.Terminal})
	}
	argv := r.Command
	if len(argv) == 0 {
		argv = []string{"bash"}
		if lookPath("bash", env) == "" {
			argv = []string{"sh"}
		}
	}
	path := lookPath(argv[0], env)
	if path == "" && executable("/bin/"+argv[0]) && len(r.Command) == 0 {
		path = "/bin/" + argv[0]
	}
	if path == "" {
		return nil, fmt.Errorf("%s not found in the job's PATH", argv[0])
	}
	return &exec.Cmd{Path: path, Args: argv, Env: env, Dir: dir, WaitDelay: hangupGrace,
		SysProcAttr: &syscall.SysProcAttr{Setsid: true}}, nil
}

// execSession is a running ExecRequest.
type execSession struct {
	cmd      *exec.Cmd
	enc      *remoteexec.Encoder
	terminal *os.File       // the PTY master; nil if the client has no terminal
	stdin    io.WriteCloser // the terminal, or a pipe if there is none
	copying  sync.WaitGroup
}

func (s *execSession) start(req ExecRequest) error {
	if req.Terminal == "" {
		stdin, err := s.cmd.StdinPipe()
		if err != nil {
			return err
		}
		s.stdin = stdin
		s.cmd.Stdout, s.cmd.Stderr = s.enc.Writer(remoteexec.FrameStdout), s.enc.Writer(remoteexec.FrameStderr)
		return s.cmd.Start()
	}
	master, slave, err := openPTY()
	if err != nil {
		return err
	}
	defer func() { _ = slave.Close() }()
	_ = resize(master, req.Size) // the client sends the size again on each change
	s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr = slave, slave, slave
	s.cmd.SysProcAttr.Setctty = true
	if err := s.cmd.Start(); err != nil {
		_ = master.Close()
		return err
	}
	s.terminal, s.stdin = master, master
	// The copy ends with EIO when the slave is closed.
	s.copying.Go(func() { _, _ = io.Copy(s.enc.Writer(remoteexec.FrameStdout), master) })
	return nil
}

// readInput forwards the client's input until it disconnects.
func (s *execSession) readInput(dec *remoteexec.Decoder) {
	for {
		kind, payload, err := dec.Next()
		if err != nil {
			return
		}
		switch kind {
		case remoteexec.FrameStdin:
			_, _ = s.stdin.Write(payload) // fails only if the command has exited
		case remoteexec.FrameStdinEOF:
			if s.terminal == nil {
				_ = s.stdin.Close()
			}
		case remoteexec.FrameSize:
			var size Size
			if json.Unmarshal(payload, &size) == nil && s.terminal != nil {
				_ = resize(s.terminal, size)
			}
		}
	}
}

// wait returns the command's exit status, after killing the rest of its session. If the client disconnects first, it
// sends SIGHUP, and SIGKILL after hangupGrace.
func (s *execSession) wait(ctx context.Context, disconnected <-chan struct{}) int {
	pid, exited := s.cmd.Process.Pid, make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case <-exited:
			return
		case <-disconnected:
		case <-ctx.Done():
		}
		_ = syscall.Kill(-pid, syscall.SIGHUP)
		_ = syscall.Kill(-pid, syscall.SIGCONT)
		grace := time.NewTimer(hangupGrace)
		defer grace.Stop()
		select {
		case <-exited:
		case <-grace.C:
			_ = syscall.Kill(-pid, syscall.SIGKILL)
		}
	})
	_ = s.cmd.Wait() // the status is in ProcessState
	close(exited)
	watch.Wait()
	_, _ = KillAll(func(p Proc) bool { return p.Session == pid }) // on error, the processes are killed when the job ends
	if s.terminal != nil {
		_ = s.terminal.SetReadDeadline(time.Now().Add(hangupGrace)) // a process that left the session may hold the slave
		s.copying.Wait()
		_ = s.terminal.Close()
	}
	status := s.cmd.ProcessState.Sys().(syscall.WaitStatus)
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}
