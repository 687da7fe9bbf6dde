package node

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/cluster"
)

// Only valid addresses and ports from gossip may end up in the firewall rules.
func TestMemberPorts(t *testing.T) {
	member := func(addr, api string, state cluster.State) cluster.Member {
		return cluster.Member{Addr: addr, Offer: cluster.NodeInfo{APIAddr: api}, State: state}
	}
	tcp, udp := memberPorts([]cluster.Member{
		member("10.0.0.1:9898", "10.0.0.9:80", cluster.Alive),
		member("10.0.0.2:9898", "ci.example.com:9797", cluster.Dead), // a dead node may return
		member("10.0.0.3:9898", "10.0.0.3:9797", cluster.Left),
		member("[fd00::4]:9898", "} flush ruleset", cluster.Alive),
		member("flush:ruleset", "10.0.0.5:9797", cluster.Alive),
	})
	const want = "[10.0.0.1:9898 10.0.0.9:80 10.0.0.2:9898 10.0.0.2:9797 [fd00::4]:9898] " +
		"[10.0.0.1:9898 10.0.0.2:9898 [fd00::4]:9898]"
	if got := fmt.Sprint(tcp, udp); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
