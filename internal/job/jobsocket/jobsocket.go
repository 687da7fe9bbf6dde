// Package jobsocket creates and opens the Unix sockets in the directory that a job's containers share with the node.
//
// Invariant: Dial connects only to a socket that is in that directory itself, whatever the job has put there.
//
// Start reading at Listen.
package jobsocket

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// Listen creates the socket name in dir. Any user with access to dir may connect, because a job's containers can run
// as different users. A socket path is limited to 107 bytes, so Listen binds through the directory's descriptor in
// /proc/self/fd.
func Listen(dir, name string) (net.Listener, func(), error) {
	dirFile, err := os.Open(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("create socket %s: %w", name, err)
	}
	path := filepath.Join(dir, name)
	_ = os.Remove(path) // left by a supervisor that was killed
	shortPath := filepath.Join("/proc/self/fd", strconv.Itoa(int(dirFile.Fd())), name)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: shortPath, Net: "unix"})
	if err != nil {
		_ = dirFile.Close()
		return nil, nil, fmt.Errorf("create socket %s: %w", name, errors.Unwrap(err))
	}
	l.SetUnlinkOnClose(false)
	closeFn := func() {
		_ = l.Close()
		_ = os.Remove(path)
		_ = dirFile.Close()
	}
	if err := os.Chmod(path, 0o666); err != nil {
		closeFn()
		return nil, nil, fmt.Errorf("create socket %s: %w", name, err)
	}
	return l, closeFn, nil
}

// Dial connects to the socket at path. The job can write to the socket's directory, so Dial does not follow a
// symbolic link, and rejects any file that is not a socket.
func Dial(ctx context.Context, path string) (net.Conn, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", filepath.Base(path), err)
	}
	defer func() { _ = unix.Close(fd) }()
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return nil, fmt.Errorf("connect to %s: not a socket", filepath.Base(path))
	}
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", filepath.Join("/proc/self/fd", strconv.Itoa(fd)))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", filepath.Base(path), errors.Unwrap(err))
	}
	return conn, nil
}
