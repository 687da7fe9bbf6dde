package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// transport implements memberlist.Transport. Packets use UDP and are encrypted by memberlist. Streams use TLS on the
// cluster port.
type transport struct {
	ctx      context.Context // the node's lifetime; memberlist's calls have no context
	mux      *mux
	listener *protoListener
	packets  net.PacketConn
	addr     netip.AddrPort
	packet   chan *memberlist.Packet
	stream   chan net.Conn
	cancel   context.CancelFunc
}

func newTransport(ctx context.Context, m *mux, packets net.PacketConn, addr netip.AddrPort) *transport {
	ctx, cancel := context.WithCancel(ctx)
	return &transport{
		ctx: ctx, cancel: cancel, mux: m, listener: m.listen(alpnGossip, nil), packets: packets, addr: addr,
		packet: make(chan *memberlist.Packet), stream: make(chan net.Conn),
	}
}

// readPackets forwards packets to memberlist until the transport is shut down.
func (t *transport) readPackets() error {
	buf := make([]byte, 65536)
	for {
		n, from, err := t.packets.ReadFrom(buf)
		if t.ctx.Err() != nil {
			return nil
		}
		if err != nil || n == 0 {
			if !backoff.Sleep(t.ctx, 10*time.Millisecond) { // for example, an ICMP error for an earlier packet
				return nil
			}
			continue
		}
		packet := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: from, Timestamp: time.Now()}
		select {
		case t.packet <- packet:
		case <-t.ctx.Done():
			return nil
		}
	}
}

// acceptStreams forwards streams to memberlist until the transport is shut down.
func (t *transport) acceptStreams() error {
	for {
		conn, err := t.listener.Accept()
		if err != nil {
			return nil
		}
		select {
		case t.stream <- conn:
		case <-t.ctx.Done():
			_ = conn.Close()
			return nil
		}
	}
}

func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.addr.Addr().Unmap().AsSlice(), int(t.addr.Port()), nil
}

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, fmt.Errorf("send packet: %w", err)
	}
	_, err = t.packets.WriteTo(b, net.UDPAddrFromAddrPort(to))
	return time.Now(), err
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packet }
func (t *transport) StreamCh() <-chan net.Conn           { return t.stream }

func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	conn, err := t.mux.dial(ctx, addr, alpnGossip, "")
	if err != nil {
		if errors.Is(err, ErrWrongCluster) {
			t.mux.log.Error("join host belongs to another cluster", "host", addr, "error", err) // memberlist does not report this error
		}
		return nil, err
	}
	return conn, nil
}

func (t *transport) Shutdown() error {
	t.cancel()
	_ = t.listener.Close()
	return t.packets.Close()
}
