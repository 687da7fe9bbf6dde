package hostaddr

import (
	"fmt"
	"hash/crc32"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// link returns the ip commands that create a connected interface with the given addresses.
func link(name string, addrs ...string) string {
	far := fmt.Sprintf("far%x", crc32.ChecksumIEEE([]byte(name)))
	commands := fmt.Sprintf("link add name %s type veth peer name %s\nlink set %[2]s up\nlink set %[1]s up\n", name, far)
	for _, addr := range addrs {
		commands += "addr add " + addr + " dev " + name + " nodad\n"
	}
	return commands
}

// enterNamespace moves the test's thread to a new network namespace, and runs ip commands there. The thread stays
// locked, so it ends with the test.
func enterNamespace(t *testing.T, commands string) {
	t.Helper()
	needs.Packages(t, "network")
	needs.Root(t)
	runtime.LockOSThread()
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Fatalf("create a network namespace, which needs root: %v", err)
	}
	cmd := exec.CommandContext(t.Context(), "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader("link set lo up\n" + commands)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("ip: %v: %s", err, out)
	}
}

func TestDefault(t *testing.T) {
	bridges := link("docker0", "172.17.0.1/16", "fd17::1/64") + link("br-0123456789ab", "172.18.0.1/16") +
		link("nwlabcde2345677", "10.210.0.1/28") + link("podman0", "10.88.0.1/16")
	lan := link("lan", "10.9.9.1/24")
	for name, test := range map[string]struct{ commands, want string }{
		"no network":       {"", "127.0.0.1"},
		"only bridges":     {bridges, "127.0.0.1"},
		"no default route": {bridges + lan, "10.9.9.1"},
		"bridge to a LAN":  {link("br-lan", "10.9.9.1/24"), "10.9.9.1"},
		"default route":    {lan + link("wan", "10.8.8.1/24") + "route add default dev wan\n", "10.8.8.1"},
		"interface down":   {link("old", "10.7.7.1/24") + "link set old down\n" + lan, "10.9.9.1"},
		"no carrier":       {"link add name old up type veth\naddr add 10.7.7.1/24 dev old\n" + lan, "10.9.9.1"},
		"only link-local":  {link("lan", "169.254.1.1/16", "fe80::1/64") + "route add default dev lan\n", "127.0.0.1"},
		"IPv6 only":        {bridges + link("lan", "fe80::1/64", "fd09::1/64"), "fd09::1"},
		"IPv4 first":       {link("wan", "fd08::1/64") + "route add ::/0 dev wan\n" + lan, "10.9.9.1"},
		"IPv6 default route": {
			link("lan", "fd09::1/64") + link("wan", "fd08::1/64") + "route add ::/0 dev wan\n", "fd08::1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			enterNamespace(t, test.commands)
			if got := Default(); got.String() != test.want {
				t.Errorf("Default() = %s, want %s", got, test.want)
			}
		})
	}
}

func TestSource(t *testing.T) {
	enterNamespace(t, link("lan", "10.9.9.1/24")+link("wan", "10.8.8.1/24"))
	if got, ok := Source("10.8.8.2:9898"); !ok || got.String() != "10.8.8.1" {
		t.Errorf("source for a neighbor = %s, %t", got, ok)
	}
	if got, ok := Source("10.7.7.2:9898"); ok {
		t.Errorf("source without a route = %s", got)
	}
}
