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
)

// What a shell in a job's surroundings and the person at it tell each other, in frames.
const (
	frameExec     = 'c' // from the person, first: a Call
	frameStdin    = 'i' // what was typed, or read from standard input
	frameStdinEOF = 'd' // there is no more of it
	frameSize     = 'w' // the Size of the person's terminal now

	frameStdout = 'o' // to the person
	frameStderr = 'e' // likewise, for standard error; a terminal has only the one stream
	frameExit   = 'x' // an ended, and the last frame
)

// Call is what a person wants to run among a job's steps.
type ExecRequest struct {
	// Command is run as it is, by no shell; empty is a shell.
	Command []string `json:"command,omitempty"`
	// Terminal is the value of TERM; empty where the person has no terminal.
	Terminal string `json:"terminal,omitempty"`
	Size     Size   `json:"size"`
}

// Size is a terminal's, in characters.
type Size struct {
	Rows    uint16 `json:"rows"`
	Columns uint16 `json:"columns"`
}

// ended is how what was called came to its end.
type execExit struct {
	Status  int    `json:"status"` // as a shell has it
	Message string `json:"message,omitempty"`
}

// hangUp is how long programs have to end by themselves when the person has gone.
const hangupGrace = 2 * time.Second

// exitNotFound is what shells say where there is no such command.
const exitNotFound = 127

// ShellMain serves one Call by standard input and output, with the job's folder and
// environment, but none of its secrets: in the job's container with the folder dir, as
// for Main, or, where dir is empty, as this process was started. All of it ends when
// standard input does.
func ShellMain(ctx context.Context, dir string, environ []string) int {
	env, workDir := environ, ""
	if dir != "" {
		task, err := readSpec(dir)
		if err != nil {
			fmt.Fprintln(os.Stderr, "narwhal:", err)
			return exitInternal
		}
		env, workDir = mergeEnv(environ, task.Env), task.Dir
	}
	if err := serveExec(ctx, os.Stdin, os.Stdout, workDir, env); err != nil {
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	}
	return 0
}

// serveCall runs what in calls for, and returns when that has ended. Whoever gives in has
// to close it then: it may still be read.
func serveExec(ctx context.Context, in io.Reader, out io.Writer, dir string, env []string) error {
	from, to := &frameDecoder{in: bufio.NewReader(in)}, &frameEncoder{to: out}
	kind, payload, err := from.next()
	if err != nil {
		return fmt.Errorf("take a call: %w", err)
	}
	var req ExecRequest
	if err := json.Unmarshal(payload, &req); err != nil || kind != frameExec {
		return errors.New("take a call: it is none")
	}
	cmd, err := req.command(dir, env)
	if err != nil {
		return to.sendJSON(frameExit, execExit{exitNotFound, err.Error()})
	}
	p := &execSession{cmd: cmd, to: to}
	if err := p.start(req); err != nil {
		return to.sendJSON(frameExit, execExit{exitNotFound, err.Error()})
	}
	disconnected := make(chan struct{})
	var listening sync.WaitGroup // never waited for: it ends with what it reads from
	listening.Go(func() {
		defer close(disconnected)
		p.readInput(from)
	})
	return to.sendJSON(frameExit, execExit{Status: p.wait(ctx, disconnected)})
}

// command is what is to run. Nothing of the call is read by a shell.
func (c ExecRequest) command(dir string, env []string) (*exec.Cmd, error) {
	if c.Terminal != "" {
		env = mergeEnv(env, []string{"TERM=" + c.Terminal})
	}
	argv := c.Command
	if len(argv) == 0 {
		argv = []string{"bash"}
		if lookPath("bash", env) == "" {
			argv = []string{"sh"}
		}
	}
	path := lookPath(argv[0], env)
	if path == "" && executable("/bin/"+argv[0]) && len(c.Command) == 0 {
		path = "/bin/" + argv[0]
	}
	if path == "" {
		return nil, fmt.Errorf("there is no %s in the PATH of the job", argv[0])
	}
	return &exec.Cmd{Path: path, Args: argv, Env: env, Dir: dir, WaitDelay: hangupGrace, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}, nil
}

// called is what runs for a person.
type execSession struct {
	cmd      *exec.Cmd
	to       *frameEncoder
	terminal *os.File       // nil where the person has none
	stdin    io.WriteCloser // of the same
	copying  sync.WaitGroup
}

func (p *execSession) start(req ExecRequest) error {
	if req.Terminal == "" {
		stdin, err := p.cmd.StdinPipe()
		if err != nil {
			return err
		}
		p.stdin, p.cmd.Stdout, p.cmd.Stderr = stdin, frameWriter{p.to, frameStdout}, frameWriter{p.to, frameStderr}
		return p.cmd.Start()
	}
	master, slave, err := openPTY()
	if err != nil {
		return err
	}
	defer func() { _ = slave.Close() }()
	_ = resize(master, req.Size) // it is told again with each change
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = slave, slave, slave
	p.cmd.SysProcAttr.Setctty = true
	if err := p.cmd.Start(); err != nil {
		_ = master.Close()
		return err
	}
	p.terminal, p.stdin = master, master
	p.copying.Go(func() { _, _ = io.Copy(frameWriter{p.to, frameStdout}, master) }) // EIO, once all programs have left it
	return nil
}

// listen takes what the person types, until they have gone.
func (p *execSession) readInput(from *frameDecoder) {
	for {
		kind, payload, err := from.next()
		if err != nil {
			return
		}
		switch kind {
		case frameStdin:
			_, _ = p.stdin.Write(payload) // what has ended reads nothing
		case frameStdinEOF:
			if p.terminal == nil {
				_ = p.stdin.Close()
			}
		case frameSize:
			var s Size
			if json.Unmarshal(payload, &s) == nil && p.terminal != nil {
				_ = resize(p.terminal, s)
			}
		}
	}
}

// wait gives the exit status, and leaves nothing of the session. When the person has
// gone it hangs up.
func (p *execSession) wait(ctx context.Context, disconnected <-chan struct{}) int {
	pid, exited := p.cmd.Process.Pid, make(chan struct{})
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
	_ = p.cmd.Wait() // the state says it
	close(exited)
	watch.Wait()
	_, _ = KillAll(func(req Proc) bool { return req.Session == pid }) // what can't be listed ends with the job
	if p.terminal != nil {
		_ = p.terminal.SetReadDeadline(time.Now().Add(hangupGrace)) // who has left the session may hold it
		p.copying.Wait()
		_ = p.terminal.Close()
	}
	status := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}

// frameWriter sends what is written as frames of a kind.
type frameWriter struct {
	to   *frameEncoder
	kind byte
}

// Write implements io.Writer.
func (w frameWriter) Write(p []byte) (int, error) {
	if err := w.to.send(w.kind, p); err != nil {
		return 0, err
	}
	return len(p), nil
}
