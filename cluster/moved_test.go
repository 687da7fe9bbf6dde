package cluster

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

// roaming is a machine that packets leave from another address each time.
type roaming struct {
	sockets
	from  atomic.Pointer[netip.Addr]
	keeps string        // an address that it has all the time
	asked chan struct{} // has one after each question
}

func (r *roaming) LocalIP(string) (net.IP, error) {
	defer r.note()
	return r.from.Load().AsSlice(), nil
}

func (r *roaming) Has(ip netip.Addr) bool {
	defer r.note()
	return ip == *r.from.Load() || ip.String() == r.keeps
}

func (r *roaming) note() {
	select {
	case r.asked <- struct{}{}:
	default:
	}
}

func (r *roaming) move(ip string) {
	to := netip.MustParseAddr(ip)
	r.from.Store(&to)
}

// TestMoved: a node that the others can't find where it told them ends, for its next start to
// tell them.
func TestMoved(t *testing.T) {
	for name, test := range map[string]struct {
		way   []string // where packets leave from, one after the other
		keeps string
		peers bool // it knows another node
		ends  bool
	}{
		"a new lease":                    {way: []string{"10.0.0.1", "10.0.0.2"}, ends: true},
		"a new lease, with others":       {way: []string{"10.0.0.1", "10.0.0.2"}, peers: true, ends: true},
		"a network after the node":       {way: []string{"127.0.0.1", "10.0.0.2"}, ends: true},
		"back on the first of two cards": {way: []string{"192.168.0.1", "10.0.0.1"}, keeps: "192.168.0.1", peers: true, ends: true},
		"a cable out and in":             {way: []string{"10.0.0.1", "127.0.0.1", "10.0.0.1"}},
		"a way to elsewhere":             {way: []string{"10.0.0.1", "172.16.0.1"}, keeps: "10.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			host := &roaming{keeps: test.keeps, asked: make(chan struct{})}
			host.move(test.way[0])
			cfg := real(t, "a")
			cfg.Bind, cfg.Network, cfg.LookAround = ":0", host, time.Millisecond
			if test.peers {
				if err := errors.Join(os.Mkdir(cfg.DataDir, 0o700), os.WriteFile(filepath.Join(cfg.DataDir, peersFile), []byte(`{"b": "127.0.0.1:1"}`), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			n := start(t, cfg)
			for _, ip := range test.way[1:] {
				host.move(ip)
				for range 4 * looks {
					select {
					case <-host.asked:
					case err := <-n.done:
						if !test.ends || !errors.Is(err, ErrMoved) {
							t.Errorf("at %s the node ended: %v", ip, err)
						}
						return
					}
				}
			}
			if test.ends {
				t.Error("the node stays where nobody finds it")
			}
			if err := n.stop(); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestAllBeforeTheNetwork: nodes that have all begun without a network tell each other that they
// are at 127.0.0.1, and find each other, and themselves, by where they were before.
func TestAllBeforeTheNetwork(t *testing.T) {
	for addr, want := range map[string]string{"127.0.0.1:9898": "10.0.0.2:9898", "10.0.0.3:9898": "10.0.0.3:9898"} {
		b := newBoard("a", map[string]string{"b": "10.0.0.2:9898"})
		b.see(Member{ID: "b", Addr: addr, State: Alive}, time.Now())
		if got := b.knownAddresses()["b"]; got != want {
			t.Errorf("b is at %s, and now it says %s: it is looked for at %s", "10.0.0.2:9898", addr, got)
		}
	}
	b := newBoard("a", map[string]string{})
	b.see(Member{ID: "b", Addr: "127.0.0.2:1", State: Alive}, time.Now())
	if got := b.knownAddresses()["b"]; got != "127.0.0.2:1" {
		t.Errorf("a node of this machine is looked for at %q", got)
	}
}

// TestMovedAgainstOrders: an address that the operator has given is the node's, whatever the
// machine has.
func TestMovedAgainstOrders(t *testing.T) {
	told, given := real(t, "a"), real(t, "b") // at 127.0.0.1
	given.Bind, given.Advertise = ":0", "ci.example:9898"
	for _, cfg := range []Config{told, given} {
		if c := open(t, cfg); !c.isAt(netip.MustParseAddr("10.0.0.1")) {
			t.Errorf("a node at %s leaves it", cfg.Bind)
		}
	}
}
