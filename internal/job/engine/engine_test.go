package engine

import (
	"net"
	"net/netip"
	"slices"
	"testing"
)

func TestRewriteResolvConf(t *testing.T) {
	got, server := rewriteResolvConf("# comment\nsearch corp.example\nnameserver 127.0.0.11\noptions edns0 ndots:0\noptions ndots:1\n")
	want := "# comment\nsearch corp.example\nnameserver " + jobAddress + "\noptions edns0\n"
	if got != want || server != netip.MustParseAddr("127.0.0.11") {
		t.Errorf("got %q and %s, want %q", got, server, want)
	}

	if got, server := rewriteResolvConf("nameserver 10.0.0.2"); got != "nameserver 10.0.0.2\n" || server.IsValid() {
		t.Errorf("a server outside loopback: got %q and %s", got, server)
	}
}

func TestHierarchiesV1(t *testing.T) {
	got := hierarchiesV1("4:cpu,cpuacct:/docker/a\n3:memory:/docker/a\n1:name=systemd:/docker/a\n0::/docker/a\n")
	if want := []string{"cpu,cpuacct", "memory"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestListenersAreThoseOfLocalhost(t *testing.T) {
	listen := func(address string) port {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return port{"tcp", l.Addr().(*net.TCPAddr).Port}
	}
	local, other := listen("127.0.0.1:0"), listen("127.0.0.2:0")

	n, err := ownNetwork()
	if err != nil {
		t.Fatal(err)
	}
	found, err := n.listeners()
	if err != nil {
		t.Fatal(err)
	}

	if b, ok := found[local]; !ok || b.everywhere {
		t.Errorf("the port on 127.0.0.1 is listed as %+v, %t", b, ok)
	}
	if _, ok := found[other]; ok {
		t.Error("the port on 127.0.0.2 is listed")
	}
}
