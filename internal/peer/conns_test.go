package main

import (
	"errors"
	"io"
	"net"
	"testing"
)

func TestHangUp(t *testing.T) {
	l := newLines()
	var conns, ends []net.Conn
	for _, node := range []string{"dies", "dies", "lives"} {
		end, far := net.Pipe()
		t.Cleanup(func() { _ = far.Close() })
		conns, ends = append(conns, l.hold(node, end)), append(ends, far)
	}
	l.hangUp("dies")
	for _, c := range conns[:2] {
		if _, err := c.Write([]byte("x")); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("a write to a node that has died: %v", err)
		}
		_ = c.Close() // as its user does; it is not known any more
	}
	heard := make(chan byte, 1)
	go func() {
		b := make([]byte, 1)
		_, _ = ends[2].Read(b)
		heard <- b[0]
	}()
	if _, err := conns[2].Write([]byte("y")); err != nil || <-heard != 'y' {
		t.Errorf("a write to a node that lives: %v", err)
	}
	if err := conns[2].Close(); err != nil || len(l.open["lives"]) != 0 {
		t.Errorf("it is still known once it is closed: %v, %v", l.open, err)
	}
}
