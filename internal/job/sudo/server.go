package sudo

import (
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

// response is the result of a request.
type response struct {
	Code  int
	Error string
}

// Listen creates the server's socket, to which only root and the given user can connect. Pass the file to Serve.
func Listen(uid int) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(socketPath), 0o755); err != nil {
		return nil, err
	}
	_ = os.Remove(socketPath) // an image that was made from a job's container has it

	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socketPath, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	defer func() { _ = l.Close() }()

	if err := errors.Join(os.Chmod(socketPath, 0o600), os.Chown(socketPath, uid, -1)); err != nil {
		return nil, err
	}
	return l.File()
}

// Serve is the server's process. The container's first process starts it, with the file of Listen as descriptor 3.
// client is the command line that runs Main, without its arguments.
//
// A byte on standard input makes Serve kill the container's other processes, and return.
func Serve(client []string) error {
	if os.Getppid() != 1 {
		return errors.New("only the supervisor of a container can start the sudo server")
	}

	// The commands must not inherit the descriptor. The listener has its own.
	socket := os.NewFile(3, "sudo socket")
	listener, err := net.FileListener(socket)
	if err := errors.Join(err, socket.Close()); err != nil {
		return fmt.Errorf("open the sudo socket: %w", err)
	}
	l, ok := listener.(*net.UnixListener)
	if !ok {
		return errors.New("open the sudo socket: it is not a Unix socket")
	}

	ended := make(chan error, 2)
	var serving sync.WaitGroup // not waited for: it runs until the process exits
	serving.Go(func() { ended <- accept(l, client, &serving) })
	serving.Go(func() {
		_, err := os.Stdin.Read(make([]byte, 1))
		ended <- err
	})
	if err := <-ended; err != nil {
		return err
	}

	// The kernel delivers the signal to all at once, so no process escapes by forking.
	if err := syscall.Kill(-1, syscall.SIGKILL); !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

func accept(l *net.UnixListener, client []string, serving *sync.WaitGroup) error {
	for {
		conn, err := l.AcceptUnix()
		if err != nil {
			return fmt.Errorf("accept a sudo command: %w", err)
		}
		serving.Go(func() { serveConn(conn, client) })
	}
}

func serveConn(conn *net.UnixConn, client []string) {
	defer func() { _ = conn.Close() }()

	var res response
	decoder := gob.NewDecoder(conn)
	if pid, err := start(conn, decoder, client); err != nil {
		res.Error = err.Error()
	} else {
		res = wait(pid, decoder)
	}
	_ = gob.NewEncoder(conn).Encode(res) // it fails if the client was killed
}

// start reads a request, and starts its command in a new session.
func start(conn *net.UnixConn, decoder *gob.Decoder, client []string) (pid int, err error) {
	fds, err := receiveFiles(conn)
	if err != nil {
		return 0, fmt.Errorf("receive the standard files: %w", err)
	}
	attr := &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}}
	for _, fd := range fds {
		defer func() { _ = syscall.Close(fd) }()
		attr.Files = append(attr.Files, uintptr(fd))
	}

	var req request
	if err := decoder.Decode(&req); err != nil {
		return 0, fmt.Errorf("receive the command: %w", err)
	}
	attr.Dir, attr.Env = req.Dir, req.Env
	if pid, err = syscall.ForkExec(client[0], slices.Concat(client, req.Args), attr); err != nil {
		return 0, fmt.Errorf("start the command: %w", err)
	}

	// If memory is short, the kernel must kill the command before the supervisor.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), req.OOMScore, 0)
	return pid, nil
}

func receiveFiles(conn *net.UnixConn) ([]int, error) {
	const files, descriptorSize = 3, 4
	control := make([]byte, syscall.CmsgSpace(files*descriptorSize))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}

	messages, err := syscall.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) != 1 {
		return nil, errors.New("the request has none")
	}
	return syscall.ParseUnixRights(&messages[0])
}

// wait passes the client's signals to the command until it exits. The command is killed if the client is.
func wait(pid int, signals *gob.Decoder) response {
	exited := make(chan struct{})
	defer close(exited)
	var forwarding sync.WaitGroup // not waited for: it ends when the caller closes the connection
	forwarding.Go(func() {
		for connected := true; connected; {
			var sig syscall.Signal
			if signals.Decode(&sig) != nil {
				sig, connected = syscall.SIGKILL, false
			}
			select {
			case <-exited: // its background processes continue
				return
			default:
				_ = syscall.Kill(-pid, sig)
			}
		}
	})

	var status syscall.WaitStatus
	_, err := syscall.Wait4(pid, &status, 0, nil)
	for errors.Is(err, syscall.EINTR) {
		_, err = syscall.Wait4(pid, &status, 0, nil)
	}
	switch {
	case err != nil:
		return response{Error: "wait for the command: " + err.Error()}
	case status.Signaled():
		return response{Code: 128 + int(status.Signal())}
	}
	return response{Code: status.ExitStatus()}
}
