package doctor

import (
	"testing"

	"github.com/codepr/narwhal/cluster"
)

func TestLoopbackAddress(t *testing.T) {
	alone := newFakeCluster(t, "a")
	want(t, alone.check(t), "address") // a single node sends no redirects, so its API may be on loopback
	alone.members[0].Addr = "127.0.0.1:9898"
	want(t, alone.check(t), "address", "a warning: other hosts cannot reach 127.0.0.1:9898: the node found no network")
	alone.doctors["a"].cfg.AddressFlag = "--cluster-listen"
	want(t, alone.check(t), "address", "a warning: other hosts cannot reach 127.0.0.1:9898, the loopback address from --cluster-listen")

	c := newFakeCluster(t, "a", "b", "c", "d")
	delete(c.doctors, "b")
	c.members[1].Addr = "127.0.1.1:9898"
	c.members[2].Addr, c.members[2].State = "[::1]:9898", cluster.Dead
	c.members[3].State = cluster.Dead
	want(t, c.check(t), "address", "failure: b does not respond at 127.0.1.1:9898", "failure: c does not respond at [::1]:9898",
		"a warning: other nodes redirect clients to this node's API at 127.0.0.1")

	// In a cluster on one host, the address is not why a node is down.
	c.members[0].Addr, c.members[3].Addr = "127.0.0.1:9898", "127.0.0.1:9899"
	want(t, c.check(t), "address", "a warning: other hosts cannot reach")
}
