package sudo

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// socketPath is in the container's own file system, which the job's other containers do not have.
const socketPath = "/run/narwhal-sudo.sock"

// request follows one byte that carries the caller's standard files. The client then sends signals, and the server
// responds with the exit code. The encoding is gob, because arguments need not be UTF-8.
type request struct {
	Args, Env []string
	Dir       string
	OOMScore  []byte
}

// forwarded has the signals that the command receives in place of the client.
var forwarded = []os.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM,
}

// callServer has the server run sudo as root, and returns the exit code.
func callServer(args, env []string) (int, error) {
	signals := make(chan os.Signal, len(forwarded))
	for _, sig := range forwarded {
		if !signal.Ignored(sig) { // as after nohup
			signal.Notify(signals, sig)
		}
	}

	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socketPath, Net: "unix"})
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return 0, fmt.Errorf("user %d may not use sudo; only the job's own user may", os.Geteuid())
	}
	if err != nil {
		return 0, fmt.Errorf("the job has ended, or a step has killed narwhal's sudo server: %w", err)
	}
	defer func() { _ = conn.Close() }()

	caller := fmt.Sprintf("%s=%d:%d", callerVariable, os.Getuid(), os.Getgid())
	umask := fmt.Sprintf("%s=%o", umaskVariable, syscall.Umask(0)) // this process creates no file
	req := request{Args: args, Env: append([]string{caller, umask}, env...), Dir: "/"}
	if dir, err := os.Getwd(); err == nil { // a step can delete its directory
		req.Dir = dir
	}
	req.OOMScore, _ = os.ReadFile("/proc/self/oom_score_adj") // without it, the command has the server's

	encoder := gob.NewEncoder(conn)
	if _, _, err = conn.WriteMsgUnix([]byte{0}, syscall.UnixRights(0, 1, 2), nil); err == nil {
		err = encoder.Encode(req)
	}
	if err != nil {
		return 0, fmt.Errorf("send the command: %w", err)
	}

	var forwarding sync.WaitGroup // not waited for: it runs until the process exits
	forwarding.Go(func() {
		for sig := range signals {
			_ = encoder.Encode(sig) // it fails if the command has ended
		}
	})

	var res response
	if err := gob.NewDecoder(conn).Decode(&res); err != nil {
		return 0, fmt.Errorf("wait for the command: %w", err)
	}
	if res.Error != "" {
		return 0, errors.New(res.Error)
	}
	return res.Code, nil
}
