package cluster

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// roamingNetwork is a Network whose source address can change.
type roamingNetwork struct {
	sockets
	from        atomic.Pointer[netip.Addr]
	permanentIP string        // an address that the host always has
	queried     chan struct{} // signaled after each query
}

func (r *roamingNetwork) LocalIP(string) (net.IP, error) {
	defer r.signal()
	return r.from.Load().AsSlice(), nil
}

func (r *roamingNetwork) Has(ip netip.Addr) bool {
	defer r.signal()
	return ip == *r.from.Load() || ip.String() == r.permanentIP
}

func (r *roamingNetwork) signal() {
	select {
	case r.queried <- struct{}{}:
	default:
	}
}

func (r *roamingNetwork) move(ip string) {
	to := netip.MustParseAddr(ip)
	r.from.Store(&to)
}

// TestAddressChange checks that a node stops when its advertised address becomes invalid, so that a restart can
// advertise the new one.
func TestAddressChange(t *testing.T) {
	for name, test := range map[string]struct {
		sourceIPs   []string // successive source addresses
		permanentIP string
		peers       bool // the node knows a peer
		stops       bool
	}{
		"new DHCP lease":            {sourceIPs: []string{"10.0.0.1", "10.0.0.2"}, stops: true},
		"new DHCP lease with peers": {sourceIPs: []string{"10.0.0.1", "10.0.0.2"}, peers: true, stops: true},
		"network comes up late":     {sourceIPs: []string{"127.0.0.1", "10.0.0.2"}, stops: true},
		"route moves to other interface": {sourceIPs: []string{"192.168.0.1", "10.0.0.1"}, permanentIP: "192.168.0.1",
			peers: true, stops: true},
		"link briefly down":     {sourceIPs: []string{"10.0.0.1", "127.0.0.1", "10.0.0.1"}},
		"default route changes": {sourceIPs: []string{"10.0.0.1", "172.16.0.1"}, permanentIP: "10.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			network := &roamingNetwork{permanentIP: test.permanentIP, queried: make(chan struct{})}
			network.move(test.sourceIPs[0])
			cfg := loopbackConfig(t, "a")
			cfg.Bind, cfg.Network, cfg.LookAround = ":0", network, time.Millisecond
			if test.peers {
				if err := errors.Join(os.Mkdir(cfg.DataDir, 0o700),
					os.WriteFile(filepath.Join(cfg.DataDir, peersFile), []byte(`{"b": "127.0.0.1:1"}`), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			n := start(t, cfg)
			for _, ip := range test.sourceIPs[1:] {
				network.move(ip)
				for range 4 * addressChecks {
					select {
					case <-network.queried:
					case err := <-n.done:
						if !test.stops || !errors.Is(err, ErrMoved) {
							t.Errorf("node stopped unexpectedly at %s: %v", ip, err)
						}
						return
					}
				}
			}
			if test.stops {
				t.Error("node kept running with an invalid address")
			}
			if err := n.stop(); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestLoopbackKeepsKnownAddress covers nodes that all start before the network and advertise 127.0.0.1. They must
// keep the previous addresses to find each other and their own routes.
func TestLoopbackKeepsKnownAddress(t *testing.T) {
	for addr, want := range map[string]string{"127.0.0.1:9898": "10.0.0.2:9898", "10.0.0.3:9898": "10.0.0.3:9898"} {
		table := newMemberTable("a", map[string]string{"b": "10.0.0.2:9898"})
		table.update(Member{ID: "b", Addr: addr, State: Alive}, time.Now())
		if got := table.knownAddresses()["b"]; got != want {
			t.Errorf("b was at %s and now advertises %s: wrong known address %s", "10.0.0.2:9898", addr, got)
		}
	}
	table := newMemberTable("a", map[string]string{})
	table.update(Member{ID: "b", Addr: "127.0.0.2:1", State: Alive}, time.Now())
	if got := table.knownAddresses()["b"]; got != "127.0.0.2:1" {
		t.Errorf("known address of a node on the same host = %q, want its loopback address", got)
	}
}

// isolatedNetwork is a Network without a default route. It reaches only 10.0.0.0/8.
type isolatedNetwork struct{ Network }

func (n isolatedNetwork) LocalIP(peer string) (net.IP, error) {
	if !strings.HasPrefix(peer, "10.") {
		return net.IPv4(127, 0, 0, 1), nil
	}
	return n.Network.LocalIP(peer)
}

// TestRouteTargets checks that a stored address keeps a node on loopback only if its cluster can work there, or if the
// node has no route.
func TestRouteTargets(t *testing.T) {
	const itself, sameHost, otherHost = "127.0.0.1:9898", "127.0.0.1:9899", "10.0.0.2:9898"
	const noRoute = "192.168.50.1:9898"
	for name, test := range map[string]struct{ known, join, want []string }{
		"no peers":               {join: []string{otherHost}},
		"cluster on loopback":    {known: []string{sameHost}, join: []string{sameHost}, want: []string{sameHost}},
		"peer with this address": {known: []string{itself}},
		"join host elsewhere":    {known: []string{sameHost}, join: []string{otherHost}, want: []string{otherHost}},
		"peer elsewhere":         {known: []string{sameHost, otherHost}, join: []string{"10.1.0.3"}, want: []string{otherHost}},

		"route to the join host only": {known: []string{noRoute}, join: []string{otherHost}, want: []string{otherHost}},
		"route to one peer":           {known: []string{noRoute, otherHost}, want: []string{otherHost}},
		"no route to a peer":          {known: []string{noRoute, sameHost}, want: []string{noRoute}},
		"no route to the join host":   {known: []string{sameHost}, join: []string{noRoute}, want: []string{noRoute}},
		"peer behind its own NAT":     {known: []string{"10.0.0.1:9898"}, join: []string{otherHost}, want: []string{otherHost}},
		"peer on another port":        {known: []string{"10.0.0.1:9899"}, join: []string{otherHost}, want: []string{"10.0.0.1:9899"}},
	} {
		cfg := virtualConfig(t, NewMemory(), "10.0.0.1")
		cfg.Network = isolatedNetwork{cfg.Network}
		c := open(t, cfg)
		c.Cluster.cfg.Join = test.join
		for _, addr := range test.known {
			c.members.known[addr] = addr
		}
		if got := c.routeTargets(t.Context()); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
		c.Close()
	}
}

// TestConfiguredAddressIsKept checks that an address set by the operator stays valid regardless of the host's
// addresses.
func TestConfiguredAddressIsKept(t *testing.T) {
	bound, configured := loopbackConfig(t, "a"), loopbackConfig(t, "b") // bound to 127.0.0.1
	configured.Bind, configured.Advertise = ":0", "127.0.0.2:9898"
	for _, cfg := range []Config{bound, configured} {
		if c := open(t, cfg); !c.addressValid(t.Context(), netip.MustParseAddr("10.0.0.1")) {
			t.Errorf("node bound to %s treats its configured address as invalid", cfg.Bind)
		}
	}
}
