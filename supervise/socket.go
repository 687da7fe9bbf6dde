package supervise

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

// listen creates the socket name in dir. Any user with access to dir may connect, because a job's containers can run
// as different users. A socket path is limited to 107 bytes, so listen binds through the directory's descriptor in
// /proc/self/fd.
func listen(dir, name string) (net.Listener, func(), error) {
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

// dial connects to the socket at path. The job can write to the socket's directory, so dial does not follow a
// symbolic link, and rejects any file that is not a socket.
func dial(ctx context.Context, path string) (net.Conn, error) {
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
