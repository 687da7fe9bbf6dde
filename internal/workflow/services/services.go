// Package services makes the ports of a job's services and containers available on the job's localhost, as they are on a
// GitHub runner. It runs in the supervisor, which shares the job's network namespace.
//
// Invariant: it listens only on loopback addresses, and connects only to the job's services and published ports.
//
// Start reading at Forward.
package services

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

const (
	dialTimeout = 10 * time.Second
	retryDelay  = 50 * time.Millisecond // after an error such as too many open files
)

// forwarder holds the goroutines of some ports. Each socket is closed when their context ends.
type forwarder struct{ running sync.WaitGroup }

// newForwarder returns a forwarder, and its context. Only stop ends that, because post steps use the ports after the job is
// canceled.
func newForwarder(ctx context.Context) (f *forwarder, _ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	f = new(forwarder)
	return f, ctx, func() {
		cancel()
		f.running.Wait()
	}
}

// Forward forwards the ports until stop is called, which the caller must do also after an error. It adds the ports to
// all, which is the context job.services.
func Forward(ctx context.Context, ports []jobspec.Port, all expr.Value) (withPorts expr.Value, stop func(), err error) {
	f, ctx, stop := newForwarder(ctx)
	for name, service := range all.Fields() {
		all = all.With(name, service.With("ports", expr.Map()))
	}
	for _, fixed := range []bool{true, false} { // a free port must not take the number of a fixed one
		for _, p := range ports {
			if (p.Local != 0) != fixed {
				continue
			}
			local, err := f.forward(ctx, p.Local, p.UDP, net.JoinHostPort(p.Service, strconv.Itoa(p.Port)))
			if err != nil {
				return all, stop, fmt.Errorf("service %s: publish port %d: %w", p.Service, p.Port, err)
			}
			service := all.Get(p.Service)
			published := service.Get("ports").With(strconv.Itoa(p.Port), expr.Str(strconv.Itoa(local)))
			all = all.With(p.Service, service.With("ports", published))
		}
	}
	return all, stop, nil
}

// forward listens on both loopback addresses, and returns the local port.
func (f *forwarder) forward(ctx context.Context, port int, udp bool, target string) (local int, err error) {
	listen := f.listenTCP
	if udp {
		listen = f.listenUDP
	}
	if local, err = listen(ctx, net.IPv4(127, 0, 0, 1), port, target); err != nil {
		return 0, err
	}
	_, err = listen(ctx, net.IPv6loopback, local, target)
	if errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT) { // the container has no IPv6
		err = nil
	}
	return local, err
}

func (f *forwarder) listenTCP(ctx context.Context, ip net.IP, port int, target string) (int, error) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: port})
	if err != nil {
		return 0, err
	}
	f.running.Go(func() {
		defer closeWith(ctx, l)()
		for ctx.Err() == nil {
			client, err := l.AcceptTCP()
			if err != nil {
				backoff.Sleep(ctx, retryDelay)
				continue
			}
			f.running.Go(func() { relay(ctx, client, target) })
		}
	})
	return l.Addr().(*net.TCPAddr).Port, nil
}

// relay copies both directions of a connection. If the service is down, it closes the connection, as Docker's proxy does.
func relay(ctx context.Context, client *net.TCPConn, target string) {
	defer closeWith(ctx, client)()
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	defer closeWith(ctx, conn)()
	pipe := func(to, from *net.TCPConn) {
		if _, err := io.Copy(to, from); err != nil {
			_ = to.Close() // this also ends the other direction
		}
		_ = to.CloseWrite()
	}
	var upload sync.WaitGroup
	upload.Go(func() { pipe(conn.(*net.TCPConn), client) })
	pipe(client, conn.(*net.TCPConn))
	upload.Wait()
}

// closeWith closes c when ctx ends or closeNow is called.
func closeWith(ctx context.Context, c io.Closer) (closeNow func()) {
	cancel := context.AfterFunc(ctx, func() { _ = c.Close() })
	return func() {
		cancel()
		_ = c.Close()
	}
}
