package executor

import (
	"context"
	"net/netip"
	"time"
)

// Deprecated: Use [Docker.SetFirewall].
//
//go:fix inline
func (d *Docker) KeepOff(ctx context.Context, tcp []netip.AddrPort, udp []netip.AddrPort) error {
	return d.SetFirewall(ctx, tcp, udp)
}

// Deprecated: Use [Docker.ClearFirewall].
//
//go:fix inline
func (d *Docker) KeepOffNothing(ctx context.Context) error { return d.ClearFirewall(ctx) }

// Deprecated: Use [CheckFirewall].
//
//go:fix inline
func CanKeepOff(ctx context.Context, e Engine) error { return CheckFirewall(ctx, e) }

// Deprecated: Use [Docker.BeginShutdown].
//
//go:fix inline
func (d *Docker) Leave(timeout time.Duration) { d.BeginShutdown(timeout) }

// Deprecated: Use [Docker.IsJobAddress].
//
//go:fix inline
func (d *Docker) Local(addr netip.Addr) bool { return d.IsJobAddress(addr) }
