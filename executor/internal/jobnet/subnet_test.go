package jobnet

import (
	"net/netip"
	"testing"
)

func prefixes(list ...string) (ps []netip.Prefix) {
	for _, s := range list {
		ps = append(ps, netip.MustParsePrefix(s))
	}
	return ps
}

func TestPoolAllocatesEachSubnetOnce(t *testing.T) {
	p := newSubnetPool(netip.MustParsePrefix("10.213.0.0/21"), "node")
	used := prefixes("10.213.1.0/24", "0.0.0.0/32")
	for range 128 - 16 {
		got, err := p.allocate(jobBits, used)
		if err != nil {
			t.Fatal(err)
		}
		if overlapsAny(got, used) || !p.prefix.Overlaps(got) || got.Masked() != got {
			t.Fatalf("invalid or overlapping subnet %s", got)
		}
		used = append(used, got)
	}
	if got, err := p.allocate(jobBits, used); err == nil {
		t.Errorf("a full pool returned %s", got)
	}
	if got, err := p.allocate(nodeBits, prefixes("10.213.0.0/28")); err != nil || got.String() != "10.213.4.0/22" {
		t.Errorf("larger subnet = %s, %v; want 10.213.4.0/22", got, err)
	}
}

func TestParseRoute(t *testing.T) {
	for line, want := range map[[8]string]string{
		{"eth0", "000200C0", "0", "0", "0", "0", "0", "00FFFFFF"}: "192.0.2.0/24",
		{"eth0", "00000000", "0", "0", "0", "0", "0", "00000000"}: "",
		{"Iface", "Destination", "", "", "", "", "", "Mask"}:      "",
	} {
		got, ok := parseRoute(line[:])
		if ok != (want != "") || ok && got.String() != want {
			t.Errorf("%v: got %s, %t", line, got, ok)
		}
	}
	if _, ok := parseRoute(nil); ok {
		t.Error("an empty line was parsed as a route")
	}
}
