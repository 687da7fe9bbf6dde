package views

// This file passes the descriptor of an overlay from the mounter to a supervisor.

import (
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// sendDescriptor does not block. The thread's root is the container's, so a link cannot lead to a socket of the host.
func sendDescriptor(socket string, file *os.File) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer func() { _ = unix.Close(fd) }()

	err = unix.Sendmsg(fd, []byte{0}, unix.UnixRights(int(file.Fd())), &unix.SockaddrUnix{Name: socket}, 0)
	return os.NewSyscallError("sendmsg", err)
}

// receiveDescriptor returns the file of sendDescriptor, which must have been sent already.
func receiveDescriptor(conn *net.UnixConn) (*os.File, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}

	control := make([]byte, unix.CmsgSpace(4))
	var size int
	errControl := raw.Control(func(fd uintptr) {
		_, size, _, _, err = unix.Recvmsg(int(fd), make([]byte, 1), control, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	})
	if err = errors.Join(err, errControl); err != nil {
		return nil, fmt.Errorf("receive the overlay: %w", err)
	}

	messages, err := unix.ParseSocketControlMessage(control[:size])
	if err != nil || len(messages) != 1 {
		return nil, errors.New("receive the overlay: the message has no descriptor")
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, fmt.Errorf("receive the overlay: %w", err)
	}
	return os.NewFile(uintptr(fds[0]), "overlay"), nil
}
