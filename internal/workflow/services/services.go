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
	"net"
	"strconv"
	"syscall"

	"github.com/codepr/narwhal/internal/job/portrelay"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Forward forwards the ports until stop is called, which the caller must do also after an error. It adds the ports to
// all, which is the context job.services.
func Forward(ctx context.Context, ports []jobspec.Port, all expr.Value) (withPorts expr.Value, stop func(), err error) {
	relays := portrelay.NewGroup(ctx)
	stop = relays.Close
	for name, service := range all.Fields() {
		all = all.With(name, service.With("ports", expr.Map()))
	}
	for _, fixed := range []bool{true, false} { // a free port must not take the number of a fixed one
		for _, p := range ports {
			if (p.Local != 0) != fixed {
				continue
			}
			local, err := forward(relays, p.Local, p.UDP, net.JoinHostPort(p.Service, strconv.Itoa(p.Port)))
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
func forward(relays *portrelay.Group, port int, udp bool, target string) (local int, err error) {
	network := "tcp"
	if udp {
		network = "udp"
	}

	first, err := relays.Listen(network, net.IPv4(127, 0, 0, 1), port, portrelay.To(target))
	if err != nil {
		return 0, err
	}

	_, err = relays.Listen(network, net.IPv6loopback, first.Port, portrelay.To(target))
	if errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT) { // the container has no IPv6
		err = nil
	}
	return first.Port, err
}
