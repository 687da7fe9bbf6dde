package api

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// trustedProxies lists the networks whose X-Forwarded-For headers are trusted.
type trustedProxies []netip.Prefix

func (t trustedProxies) contains(addr netip.Addr) bool {
	return slices.ContainsFunc(t, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// clientAddr returns the client of r as a key for rate limits: an IPv4 address, or an IPv6 /64 network, which is
// what one customer usually gets. Each proxy appends its own client to X-Forwarded-For, so clientAddr walks the
// header backwards for as long as the hop is a trusted proxy.
func (t trustedProxies) clientAddr(r *http.Request) string {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	addr := peer.Addr().Unmap()
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for i := len(hops) - 1; i >= 0 && t.contains(addr); i-- {
		hop, err := netip.ParseAddr(strings.TrimSpace(hops[i]))
		if err != nil {
			break
		}
		addr = hop.Unmap()
	}
	if addr.Is6() {
		if network, err := addr.Prefix(64); err == nil {
			return network.String()
		}
	}
	return strings.ToLower(addr.String())
}
