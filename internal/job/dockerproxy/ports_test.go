package dockerproxy

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
)

const gateway = "10.0.0.1"

func (*fakeEngine) running(context.Context, string) ([]container.Summary, error) { return nil, nil }

func TestReachablePorts(t *testing.T) {
	ip := netip.MustParseAddr
	got := reachablePorts([]container.Summary{{Ports: []container.PortSummary{
		{IP: ip("0.0.0.0"), PublicPort: 8080, PrivatePort: 80, Type: "tcp"}, {IP: ip("::"), PublicPort: 8080, PrivatePort: 80, Type: "tcp"},
		{IP: ip("127.0.0.1"), PublicPort: 40001, PrivatePort: 53, Type: "udp"}, {IP: ip(gateway), PublicPort: 40002, PrivatePort: 53, Type: "udp"},
		{PrivatePort: 443, Type: "tcp"}, {IP: ip("192.0.2.1"), PublicPort: 22, PrivatePort: 22, Type: "tcp"},
	}}}, gateway)
	want := []Port{{8080, false, gateway + ":8080"}, {40001, true, gateway + ":40002"}, {40002, true, gateway + ":40002"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLoopbackPortsAreAlsoAtTheGateway(t *testing.T) {
	p, _ := newProxy()
	for _, p.cfg.Gateway = range []string{"", gateway} {
		body, err := edit(p, "/containers/create", `{"HostConfig": {"PortBindings": {
			"80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "81"}, {"HostIp": "::1", "HostPort": "81"}], "22/tcp": [{"HostPort": "23"}]}}}`)
		if got, want := strings.Count(string(body), `"`+gateway+`","HostPort":"81"`), min(len(p.cfg.Gateway), 1); got != want || err != nil {
			t.Errorf("with the gateway %q: got %s, %v", p.cfg.Gateway, body, err)
		}
	}
}
