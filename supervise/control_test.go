package supervise_test

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

func TestControl(t *testing.T) {
	j := newJob(t, "echo $$; echo up; sleep 600 & wait", "trap '' TERM; echo also; sleep 600; sleep 600", "echo not")
	j.task.Steps[1].Parallel = true
	j.task.Grace = time.Hour
	j.task.SocketDir = filepath.Join(j.dir, strings.Repeat("deep/", 40))
	if err := os.MkdirAll(j.task.SocketDir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := supervise.WriteSpec(j.dir, j.task); err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), mainEnv+"="+j.dir)
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	j.waitForLine(t.Context(), "up")
	j.waitForLine(t.Context(), "also")
	socket := filepath.Join(j.task.SocketDir, supervise.ControlSocket)
	status, err := supervise.Status(t.Context(), socket)
	if err != nil || len(status.Running) != 2 || status.Steps != 3 || status.Stopping || status.Since.IsZero() {
		t.Fatalf("Status = %+v, %v; want 2 of 3 steps running", status, err)
	}
	for i, s := range status.Running {
		if s.Step != i || s.Pid == 0 || s.Since.Before(status.Since) || syscall.Kill(s.Pid, 0) != nil {
			t.Errorf("invalid running step: %+v", s)
		}
	}
	if err := supervise.RequestStop(t.Context(), socket, time.Hour); err != nil {
		t.Fatal(err)
	}
	if status, err := supervise.Status(t.Context(), socket); err != nil || !status.Stopping {
		t.Errorf("Status = %+v, %v; want Stopping", status, err)
	}
	if err := supervise.RequestStop(t.Context(), socket, 0); err != nil { // shorten the grace period
		t.Fatal(err)
	}
	if err := child.Wait(); child.ProcessState.ExitCode() <= 0 {
		t.Errorf("exit code %d, %v", child.ProcessState.ExitCode(), err)
	}
	o, _ := supervise.Outcome(j.records())
	if o.Status != fsm.Canceled || o.Steps[1].ExitCode != 137 || o.Steps[2].Status != fsm.Skipped {
		t.Errorf("outcome = %+v, want canceled with step 1 killed and step 2 skipped", o)
	}
	if _, err := os.Lstat(socket); err == nil {
		t.Error("the control socket was not removed")
	}
	if _, err := supervise.Status(t.Context(), socket); err == nil {
		t.Error("Status succeeded after the job ended")
	}
}

// TestUntrustedControlSocket checks the client against files and responses that a job could put in place of the
// control socket.
func TestUntrustedControlSocket(t *testing.T) {
	dir := t.TempDir()
	other, err := net.Listen("unix", filepath.Join(dir, "other"))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	link := filepath.Join(dir, "link")
	file := filepath.Join(dir, "file")
	fifo := filepath.Join(dir, "fifo")
	if err := os.Symlink("other", link); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{link, file, fifo, dir} {
		if _, err := supervise.Status(t.Context(), path); err == nil || !strings.Contains(err.Error(), "not a socket") {
			t.Errorf("Status(%s) error = %v, want \"not a socket\"", path, err)
		}
	}
	if _, err := supervise.Status(t.Context(), filepath.Join(dir, "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing socket: error = %v, want ErrNotExist", err)
	}
	long := strings.Repeat("n", 1<<20)
	for _, resp := range []string{"", "{", "[]", `{"running": "x"}`, `{"steps": ` + long, `{"running":[{"name":"` + long[:1<<19] + `"}]}`} {
		served := make(chan struct{})
		go func() {
			defer close(served)
			conn, err := other.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Read(make([]byte, 1024))
			_, _ = conn.Write([]byte(resp))
			_ = conn.Close()
		}()
		status, err := supervise.Status(t.Context(), filepath.Join(dir, "other"))
		<-served
		if err == nil && (len(status.Running) != 1 || len(status.Running[0].Name) > 4096) {
			t.Errorf("response %.20q was accepted as %+v", resp, status)
		}
		if err != nil && len(err.Error()) > 1000 {
			t.Errorf("response %.20q caused an error message of %d bytes", resp, len(err.Error()))
		}
	}
}
