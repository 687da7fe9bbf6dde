package peer

import (
	"errors"
	"io"
	"net"
	"testing"
)

func TestCloseAllClosesOnlyOneNodesConns(t *testing.T) {
	tracker := newConnTracker()
	var conns, remotes []net.Conn
	for _, node := range []string{"dead", "dead", "alive"} {
		local, remote := net.Pipe()
		t.Cleanup(func() { _ = remote.Close() })
		conns, remotes = append(conns, tracker.track(node, local)), append(remotes, remote)
	}
	tracker.closeAll("dead")
	for _, c := range conns[:2] {
		if _, err := c.Write([]byte("x")); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("write to the dead node: got %v, want io.ErrClosedPipe", err)
		}
		_ = c.Close() // the owner still closes a connection that is no longer tracked
	}
	received := make(chan byte, 1)
	go func() {
		b := make([]byte, 1)
		_, _ = remotes[2].Read(b)
		received <- b[0]
	}()
	if _, err := conns[2].Write([]byte("y")); err != nil || <-received != 'y' {
		t.Errorf("write to the live node: %v", err)
	}
	if err := conns[2].Close(); err != nil || len(tracker.open["alive"]) != 0 {
		t.Errorf("the connection is still tracked after Close: %v, %v", tracker.open, err)
	}
}
