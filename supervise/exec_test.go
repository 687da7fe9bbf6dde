package supervise

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
)

// runExec runs a request in dir with in as standard input, and returns its output and exit status.
func runExec(t *testing.T, req ExecRequest, dir string, in io.Reader) (out, errs string, status int, err error) {
	t.Helper()
	server, client := net.Pipe()
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := serveExec(t.Context(), server, server, dir, []string{"PATH=" + os.Getenv("PATH"), "GREETING=hello"}); err != nil {
			t.Errorf("serve: %v", err)
		}
		_ = server.Close()
	})
	var stdout, stderr bytes.Buffer
	status, err = Exec(t.Context(), client, req, Terminal{In: in, Out: &stdout, Err: &stderr})
	_ = client.Close()
	serving.Wait()
	return stdout.String(), stderr.String(), status, err
}

// TestExec checks that the command gets its arguments unchanged, runs in the job's directory and environment, and
// returns its streams and exit status.
func TestExec(t *testing.T) {
	dir := t.TempDir()
	out, errs, status, err := runExec(t, ExecRequest{Command: []string{"sh", "-c", `cat; echo "$GREETING $(pwd)"; echo "$1" >&2; exit 7`, "sh", "a; b $(c)"}}, dir, strings.NewReader("typed\n"))
	if out != "typed\nhello "+dir+"\n" || errs != "a; b $(c)\n" || status != 7 || err != nil {
		t.Errorf("stdout %q, stderr %q, status %d, error %v", out, errs, status, err)
	}
	if _, _, status, err = runExec(t, ExecRequest{Command: []string{"no-such-thing"}}, dir, strings.NewReader("")); status != exitNotFound || err == nil {
		t.Errorf("missing command: status %d, error %v", status, err)
	}
	if _, _, status, _ = runExec(t, ExecRequest{Command: []string{"sh", "-c", "kill -TERM $$"}}, dir, strings.NewReader("")); status != 128+15 {
		t.Errorf("killed command: status %d, want 143", status)
	}
}

// TestExecWithTerminal checks that the shell gets a terminal, and that it is resized with the client's terminal.
func TestExecWithTerminal(t *testing.T) {
	stdin, keyboard := io.Pipe()
	defer func() { _ = keyboard.Close() }()
	sizes, first := make(chan Size), make(chan struct{})
	var stdout bytes.Buffer
	out := writerFunc(func(p []byte) (int, error) {
		before := bytes.Contains(stdout.Bytes(), []byte("size 21 77 xterm"))
		stdout.Write(p)
		if !before && bytes.Contains(stdout.Bytes(), []byte("size 21 77 xterm")) {
			close(first)
		}
		return len(p), nil
	})
	server, client := net.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := serveExec(t.Context(), server, server, t.TempDir(), []string{"PATH=" + os.Getenv("PATH")}); err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	wg.Go(func() {
		_, _ = io.WriteString(keyboard, "test -t 0 && echo size $(stty size) $TERM\n")
		select {
		case <-first:
			sizes <- Size{Rows: 30, Columns: 99}
		case <-t.Context().Done():
		}
		_, _ = io.WriteString(keyboard, "until test \"$(stty size)\" = '30 99'; do :; done; exit 3\n")
	})
	req := ExecRequest{Terminal: "xterm", Size: Size{Rows: 21, Columns: 77}, Command: []string{"sh"}}
	status, err := Exec(t.Context(), client, req, Terminal{In: stdin, Out: out, Err: out, Sizes: sizes})
	wg.Wait()
	if status != 3 || err != nil {
		t.Errorf("output %q, status %d, error %v; want status 3", stdout.String(), status, err)
	}
}

// TestExecDisconnect checks that no process of the session survives when the client disconnects.
func TestExecDisconnect(t *testing.T) {
	dir := t.TempDir()
	server, client := net.Pipe()
	done := make(chan error, 1)
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() {
		done <- serveExec(t.Context(), server, server, dir, []string{"PATH=" + os.Getenv("PATH"), "MARK=" + dir})
	})
	ctx, disconnect := context.WithCancel(t.Context())
	stdin, keyboard := io.Pipe()
	defer func() { _ = keyboard.Close() }()
	out := writerFunc(func(p []byte) (int, error) {
		if bytes.Contains(p, []byte("ready")) {
			disconnect()
		}
		return len(p), nil
	})
	req := ExecRequest{Terminal: "xterm", Command: []string{"sh", "-c", "trap '' HUP; sleep 1000 & echo ready; sleep 1000"}}
	if _, err := Exec(ctx, client, req, Terminal{In: stdin, Out: out, Err: out}); !errors.Is(err, ErrConnectionLost) {
		t.Errorf("error = %v, want ErrConnectionLost", err)
	}
	if err := <-done; err == nil {
		t.Error("serveExec succeeded although the client had disconnected")
	}
	procs, err := Processes()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range procs {
		if MatchEnv([]string{"MARK=" + dir})(p) {
			t.Errorf("process %d is still running", p.Pid)
		}
	}
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
