package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// namedNetwork resolves the name hostN to 10.0.SUBNET.N. A negative subnet is a DNS outage.
type namedNetwork struct {
	Network
	subnet *atomic.Int32
}

func (n namedNetwork) Resolve(_ context.Context, addr string) ([]string, error) {
	if n.subnet.Load() < 0 {
		return nil, errors.New("DNS is down")
	}
	return []string{strings.Replace(addr, "host", fmt.Sprintf("10.0.%d.", n.subnet.Load()), 1)}, nil
}

func TestVirtualAllAddressesChange(t *testing.T) {
	discover := func(ctx context.Context, check func(context.Context, string) error) []string {
		addrs := []string{"10.0.1.1:9898", "10.0.1.2:9898"}
		return slices.DeleteFunc(addrs, func(addr string) bool { return check(ctx, addr) != nil })
	}
	for name, configure := range map[string]func(cfg *Config, host int){
		"discovery":        func(cfg *Config, _ int) { cfg.Discover = discover },
		"advertised names": func(cfg *Config, host int) { cfg.Advertise = fmt.Sprint("host", host) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := newTestNetwork(t)
				subnet := new(atomic.Int32)
				var nodes []*node
				for host := 1; host <= 2; host++ {
					cfg := virtualConfig(t, network, fmt.Sprint("10.0.0.", host), nodes...)
					cfg.Network = namedNetwork{cfg.Network, subnet}
					configure(&cfg, host)
					nodes = append(nodes, start(t, cfg))
				}
				time.Sleep(2 * rejoinIntervalAlone)
				if err := errors.Join(nodes[0].stop(), nodes[1].stop()); err != nil {
					t.Fatal(err)
				}

				subnet.Store(1)
				for i, n := range nodes {
					n.cfg.Network = namedNetwork{network.Host(fmt.Sprint("10.0.1.", i+1)), subnet}
					nodes[i] = start(t, n.cfg)
				}
				waitForLeader(t, time.Minute, nodes...)
			})
		})
	}
}

func TestVirtualAdvertisedNameMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		subnet := new(atomic.Int32)
		cfg := virtualConfig(t, newTestNetwork(t), "10.0.0.1")
		cfg.Network = namedNetwork{cfg.Network, subnet}
		cfg.Advertise = "host1"
		n := start(t, cfg)

		for _, unchanged := range []int32{0, -1} {
			subnet.Store(unchanged)
			time.Sleep(30 * time.Second)
			n.mustApply("still running")
		}

		subnet.Store(1)
		time.Sleep(30 * time.Second)
		if err := n.stop(); !errors.Is(err, ErrMoved) {
			t.Errorf("Run = %v, want ErrMoved", err)
		}
	})
}
