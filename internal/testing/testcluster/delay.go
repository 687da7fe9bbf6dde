package testcluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Delay delays every packet between nodes by delay, plus or minus jitter, without reordering. It does not use netem,
// which some kernels lack. Instead, NFQUEUE holds each packet in the kernel until this process accepts it.
func (c *Cluster) Delay(ctx context.Context, delay, jitter time.Duration) error {
	for _, to := range c.Nodes {
		q, err := newQueue(to.Namespace.Name, delay, jitter)
		if err != nil {
			return errors.Join(fmt.Errorf("delay packets to %s: %w", to.Name, err), c.Heal(ctx))
		}
		c.queues = append(c.queues, q)
		for _, from := range c.Nodes {
			if from == to {
				continue
			}
			if err := to.Namespace.Filter(ctx, from.Namespace, "-j", "NFQUEUE", "--queue-num", "0"); err != nil {
				return errors.Join(err, c.Heal(ctx))
			}
		}
	}
	return nil
}

// queue delays the packets that one namespace receives.
type queue struct {
	socket        *os.File
	delay, jitter time.Duration
	group         errgroup.Group
}

// queuedPacket is a packet that the kernel holds until it gets a verdict.
type queuedPacket struct {
	id  uint32
	due time.Time
}

// These constants come from linux/netfilter/nfnetlink_queue.h. Package unix does not define them.
const (
	msgPacket, msgVerdict, msgConfig = unix.NFNL_SUBSYS_QUEUE << 8, unix.NFNL_SUBSYS_QUEUE<<8 | 1, unix.NFNL_SUBSYS_QUEUE<<8 | 2

	attrCommand, attrParams, attrLength = 1, 2, 3 // in msgConfig
	attrPacket, attrVerdict             = 1, 2    // in msgPacket and msgVerdict

	maxQueued = 1 << 14 // the kernel drops packets beyond this queue length
)

func newQueue(namespace string, delay, jitter time.Duration) (*queue, error) {
	socket, err := openNetlink(namespace)
	if err != nil {
		return nil, err
	}
	q := &queue{socket: socket, delay: delay, jitter: jitter}
	length := binary.BigEndian.AppendUint32(nil, maxQueued)
	for _, attr := range [][]byte{
		attribute(attrCommand, []byte{1, 0, 0, 0}),      // bind
		attribute(attrParams, []byte{0, 0, 0, 0, 1, 0}), // copy only metadata, not the payload
		attribute(attrLength, length),
	} {
		if err := q.send(msgConfig, attr); err != nil {
			return nil, errors.Join(err, socket.Close())
		}
	}
	packets := make(chan queuedPacket, maxQueued)
	q.group.Go(func() error { defer close(packets); return q.receive(packets) })
	q.group.Go(func() error { return q.release(packets) })
	return q, nil
}

// openNetlink opens a netfilter netlink socket inside a network namespace.
func openNetlink(namespace string) (*os.File, error) {
	var fd int
	err := inNamespace(namespace, func() (err error) {
		fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open netlink in %s: %w", namespace, err)
	}
	return os.NewFile(uintptr(fd), "netlink socket in "+namespace), nil
}

// attribute encodes a netlink attribute: length, type and value, padded to a multiple of four bytes.
func attribute(kind uint16, value []byte) []byte {
	out := binary.NativeEndian.AppendUint16(nil, uint16(4+len(value))) //nolint:gosec // the length is small
	out = append(binary.NativeEndian.AppendUint16(out, kind), value...)
	return append(out, make([]byte, -len(value)&3)...)
}

func (q *queue) send(kind uint16, attr []byte) error {
	out := binary.NativeEndian.AppendUint32(nil, uint32(20+len(attr))) //nolint:gosec // the length is small
	out = binary.NativeEndian.AppendUint16(out, kind)
	out = binary.NativeEndian.AppendUint16(out, unix.NLM_F_REQUEST)
	out = append(out, make([]byte, 12)...) // sequence number 0, port 0, any address family, queue 0
	_, err := q.socket.Write(append(out, attr...))
	return err
}

// receive reads packet notifications from the kernel until the socket is closed.
func (q *queue) receive(packets chan<- queuedPacket) error {
	buf := make([]byte, 1<<16)
	last := time.Now()
	for {
		n, err := q.socket.Read(buf)
		switch {
		case errors.Is(err, os.ErrClosed):
			return nil
		case errors.Is(err, syscall.ENOBUFS): // the kernel dropped some notifications
			continue
		case err != nil:
			return err
		}
		id, err := packetID(buf[:n])
		if err != nil {
			return err
		}
		due := time.Now().Add(q.delay)
		if q.jitter > 0 {
			due = due.Add(rand.N(2*q.jitter) - q.jitter) //nolint:gosec // need not be unpredictable
		}
		if due.Before(last) {
			due = last
		}
		last = due
		packets <- queuedPacket{id: id, due: due}
	}
}

// packetID returns the packet ID in a notification from the kernel.
func packetID(msg []byte) (uint32, error) {
	const header, family = 16, 4
	kind := binary.NativeEndian.Uint16(msg[4:])
	if kind == unix.NLMSG_ERROR {
		return 0, fmt.Errorf("netfilter queue: %w",
			syscall.Errno(-int32(binary.NativeEndian.Uint32(msg[header:])))) //nolint:gosec // a negative errno
	}
	for rest := msg[header+family:]; kind == msgPacket && len(rest) >= 8; {
		length := int(binary.NativeEndian.Uint16(rest))
		if binary.NativeEndian.Uint16(rest[2:]) == attrPacket {
			return binary.BigEndian.Uint32(rest[4:]), nil
		}
		rest = rest[min(len(rest), (length+3)&^3):]
	}
	return 0, fmt.Errorf("netfilter queue: unexpected message type %#x", kind)
}

// release accepts each packet when it is due.
func (q *queue) release(packets <-chan queuedPacket) error {
	for p := range packets {
		time.Sleep(time.Until(p.due))
		accept := binary.BigEndian.AppendUint32([]byte{0, 0, 0, 1}, p.id)
		if err := q.send(msgVerdict, attribute(attrVerdict, accept)); err != nil && !errors.Is(err, os.ErrClosed) {
			return err
		}
	}
	return nil
}

// Close drops the packets that are still queued.
func (q *queue) Close() error {
	return errors.Join(q.socket.Close(), q.group.Wait())
}
