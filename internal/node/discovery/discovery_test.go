package discovery

// These tests use unicast on loopback only. TestJoinAuto in e2e sends multicast, inside its own network namespaces.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/mdns"
	"github.com/miekg/dns"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func testZone(t *testing.T) mdns.Zone {
	zone, err := newZone("0a1b", netip.MustParseAddrPort("127.0.1.7:9898"))
	must(t, err)
	return zone
}

func question(t *testing.T, name string) []byte {
	packet, err := new(dns.Msg).SetQuestion(name, dns.TypePTR).Pack()
	must(t, err)
	return packet
}

func TestAdvertisementHasOnlyIDAndAddress(t *testing.T) {
	var response dns.Msg
	must(t, response.Unpack(answer(question(t, "_narwhal._tcp.local."), testZone(t))))
	var got []string
	for _, record := range slices.Concat(response.Answer, response.Ns, response.Extra) {
		got = append(got, strings.Join(strings.Fields(record.String()), " "))
	}
	want := []string{
		"_narwhal._tcp.local. 120 IN PTR 0a1b._narwhal._tcp.local.",
		"0a1b._narwhal._tcp.local. 120 IN SRV 10 1 9898 narwhal-0a1b.local.",
		"narwhal-0a1b.local. 120 IN A 127.0.1.7",
		`0a1b._narwhal._tcp.local. 120 IN TXT "txtvers=1"`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("records = %q, want %q", got, want)
	}
}

func TestOtherPacketsGetNoResponse(t *testing.T) {
	zone, query := testZone(t), question(t, "_narwhal._tcp.local.")
	for name, packet := range map[string][]byte{
		"empty":           nil,
		"truncated":       query[:len(query)-8],
		"another service": question(t, "_ipp._tcp.local."),
		"a response":      answer(query, zone),
	} {
		if response := answer(packet, zone); response != nil {
			t.Errorf("%s: response = %q, want none", name, response)
		}
	}
}

func TestRespondsOnlyToItsSubnet(t *testing.T) {
	listen := func(addr string) *net.UDPConn {
		conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.ParseIP(addr)})
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	server, inside, outside := listen("127.0.1.7"), listen("127.0.1.8"), listen("127.0.2.8")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	zone, done := testZone(t), make(chan error, 1)
	go func() {
		done <- respond(ctx, server, link{subnets: []netip.Prefix{netip.MustParsePrefix("127.0.1.7/24")}}, zone)
	}()
	for _, client := range []*net.UDPConn{outside, inside} {
		_, err := client.WriteTo(question(t, "_narwhal._tcp.local."), server.LocalAddr())
		must(t, err)
	}
	packet := make([]byte, maxPacket)
	must(t, inside.SetReadDeadline(time.Now().Add(time.Minute)))
	_, err := inside.Read(packet)
	must(t, err)
	// The server handles queries in order, so a response to the first would be ahead of this marker.
	_, err = server.WriteTo([]byte("marker"), outside.LocalAddr())
	must(t, err)
	n, err := outside.Read(packet)
	must(t, err)
	if string(packet[:n]) != "marker" {
		t.Errorf("a host outside the subnet received %q", packet[:n])
	}
	cancel()
	must(t, <-done)
}

func TestLoopbackHasNoLink(t *testing.T) {
	for _, ip := range []string{"127.0.0.1", "127.8.9.10", "::1"} {
		if links, err := linksOf(netip.MustParseAddr(ip)); len(links) != 0 || err != nil {
			t.Errorf("linksOf(%s) = %v, %v; want none", ip, links, err)
		}
	}
}

func TestCandidate(t *testing.T) {
	l := link{subnets: []netip.Prefix{netip.MustParsePrefix("192.0.2.7/24")}}
	for _, test := range []struct{ name, ip, want string }{
		{"a._narwhal._tcp.local.", "192.0.2.8", "192.0.2.8:9898"},
		{"a._narwhal._tcp.local.", "198.51.100.8", ""},
		{"a._narwhal._tcp.local.", "127.0.0.1", ""},
		{"a._narwhal._tcp.local.", "", ""},
		{"printer._ipp._tcp.local.", "192.0.2.8", ""},
	} {
		got, ok := l.candidate(&mdns.ServiceEntry{Name: test.name, AddrV4: net.ParseIP(test.ip), Port: 9898})
		if got != test.want || ok != (test.want != "") {
			t.Errorf("%s at %q: candidate = %q, %t; want %q", test.name, test.ip, got, ok, test.want)
		}
	}
}

func TestNotFoundErrorIsShort(t *testing.T) {
	err := &NotFoundError{Interfaces: []string{"eth0"}, Rejected: map[string]error{}}
	for i := range 50 {
		err.Rejected[fmt.Sprintf("192.0.2.%d:9898", i)] = errors.New("wrong cluster")
	}
	if text := err.Error(); strings.Count(text, "wrong cluster") != 3 || !strings.Contains(text, "47 more") {
		t.Errorf("error = %q, want three nodes and the number of the others", text)
	}
}
