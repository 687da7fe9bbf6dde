package executor

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"
)

// initProcess is a pidfd for the first process of a container. The kernel reports the exit of that process only after
// all other processes in the container have ended. The engine reports it much later, after it has removed the
// container's network endpoint and mounts.
type initProcess struct{ pidfd *os.File }

// initPID returns the host's PID of a container's first process, or 0 if the engine does not report one.
func (d *Docker) initPID(ctx context.Context, id string) int {
	found, err := d.api.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil || found.Container.State == nil {
		return 0
	}
	return found.Container.State.Pid
}

// openInit opens the first process of the container with the given ID. It returns nil if the process has exited, if
// narwhal runs in another PID namespace than the engine, or if the kernel is older than Linux 5.3.
func openInit(pid int, id string) *initProcess {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil
	}
	// Check the identity after opening, so that a reused PID is detected.
	cgroups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil || !strings.Contains(string(cgroups), id) || unix.SetNonblock(fd, true) != nil {
		_ = unix.Close(fd)
		return nil
	}
	return &initProcess{os.NewFile(uintptr(fd), "pidfd")}
}

// wait blocks until the process has exited, and reports whether it has. It returns false if ctx ends first or if p is
// nil or closed.
func (p *initProcess) wait(ctx context.Context) (exited bool) {
	if p == nil || p.pidfd.SetReadDeadline(time.Time{}) != nil {
		return false
	}
	defer context.AfterFunc(ctx, func() { _ = p.pidfd.SetReadDeadline(time.Now()) })()
	conn, err := p.pidfd.SyscallConn()
	if err != nil {
		return false
	}
	err = conn.Read(func(fd uintptr) (done bool) {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		_, err := unix.Poll(fds, 0)
		exited = err == nil && fds[0].Revents&unix.POLLIN != 0
		return exited || err != nil
	})
	return err == nil && exited
}

// kill sends SIGKILL, and reports whether it was sent. That needs root, or the user of the process.
func (p *initProcess) kill() (sent bool) {
	if p == nil {
		return false
	}
	conn, err := p.pidfd.SyscallConn()
	if err != nil {
		return false
	}
	err = conn.Control(func(fd uintptr) { sent = unix.PidfdSendSignal(int(fd), unix.SIGKILL, nil, 0) == nil })
	return err == nil && sent
}

func (p *initProcess) close() {
	if p != nil {
		_ = p.pidfd.Close()
	}
}
