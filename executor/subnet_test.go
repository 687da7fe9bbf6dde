package executor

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

func TestRegistryOf(t *testing.T) {
	for name, want := range map[string]string{
		"alpine": "docker.io", "acme/api": "docker.io", "acme/api:1.0": "docker.io", "localhost/x": "localhost",
		"registry.example:5000/x": "registry.example:5000", "registry.example/x@sha256:00": "registry.example", "127.0.0.1:5000/a/b:c": "127.0.0.1:5000",
	} {
		if got := registryOf(name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestHasQuota(t *testing.T) {
	mounts := "/dev/a / ext4 rw,relatime 0 0\n/dev/b /var/lib xfs rw,prjquota 0 0\n/dev/c /var/lib/docker2 xfs rw 0 0\n"
	for dir, want := range map[string]bool{"/var/lib/docker": true, "/var/lib": true, "/var/lib/docker2": false, "/data": false} {
		if got := hasQuota(mounts, dir); got != want {
			t.Errorf("%s: %t", dir, got)
		}
	}
}

func TestImageStoreAccess(t *testing.T) {
	dir := t.TempDir()
	open := func() *imageStore {
		s, err := openStore(dir)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s, anonymous, right, wrong := open(), credentialHash{}, Credentials{"u", "p"}.hash("r"), Credentials{"u", "q"}.hash("r")
	if !s.allows("public", anonymous) {
		t.Error("an image without a record must be public")
	}
	if err := s.add("secret", imageRecord{Names: []string{"r/x"}, Pulled: true, Private: true}, right); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		s    *imageStore
		p    credentialHash
		want bool
	}{
		"no credentials": {s, anonymous, false}, "wrong credentials": {s, wrong, false}, "right credentials": {s, right, true},
		"no credentials after a restart": {open(), anonymous, false}, "right credentials after a restart, not yet verified": {open(), right, false},
	} {
		if got := c.s.allows("secret", c.p); got != c.want {
			t.Errorf("%s: allows = %t", name, got)
		}
	}
	if err := s.add("secret", imageRecord{Names: []string{"r/x"}}, anonymous); err != nil { // the registry served it without credentials
		t.Fatal(err)
	}
	if !s.allows("secret", anonymous) {
		t.Error("an image that was pulled without credentials must be public")
	}
}
