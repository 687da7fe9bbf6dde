package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// subnet is a set of network namespaces on one bridge. The bridge has its own namespace and no link to the host, so no
// multicast leaves the test.
type subnet struct {
	name  string // of the bridge's namespace
	hosts int
}

// subnetHost is a namespace in a subnet, with the data directory of one node.
type subnetHost struct {
	namespace, addr, dir string
}

// subnets numbers the subnets of this process.
var subnets atomic.Int32

func newSubnet(t *testing.T) *subnet {
	needs.Packages(t, "network")
	s := &subnet{name: fmt.Sprintf("lan%d-%d", os.Getpid(), subnets.Add(1))}
	shell(t, "ip netns add "+s.name)
	t.Cleanup(func() { shell(t, "ip netns del "+s.name) })
	shell(t, fmt.Sprintf("ip -n %s link add name lan up type bridge", s.name))
	return s
}

// addHost adds a host that counts the IPv4 multicast packets that it sends.
func (s *subnet) addHost(t *testing.T) *subnetHost {
	s.hosts++
	h := &subnetHost{
		namespace: fmt.Sprintf("%sh%d", s.name, s.hosts), addr: fmt.Sprintf("10.214.0.%d", s.hosts),
		dir: filepath.Join(t.TempDir(), "data"),
	}
	shell(t, "ip netns add "+h.namespace)
	t.Cleanup(func() { shell(t, "ip netns del "+h.namespace) })
	shell(t, fmt.Sprintf(`set -e
		ip -n %[1]s link add name port%[2]d up master lan type veth peer name eth0 netns %[3]s
		ip netns exec %[3]s nft 'table ip test { chain out { type filter hook output priority 0;
			ip daddr 224.0.0.0/4 counter; }; }'
		ip -n %[3]s link set lo up
		ip -n %[3]s addr add %[4]s/24 dev eth0
		ip -n %[3]s link set eth0 up
		ip -n %[3]s route add default dev eth0`, s.name, s.hosts, h.namespace, h.addr))
	return h
}

func (h *subnetHost) command(ctx context.Context, argv ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--net=/run/netns/" + h.namespace, "--"}, argv...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + filepath.Dir(h.dir)}
	return cmd
}

func (h *subnetHost) node(ctx context.Context, flags []string) *exec.Cmd {
	argv := []string{binary, "node", "--executor", "process", "--data-dir", h.dir, "--name", h.namespace}
	return h.command(ctx, append(argv, flags...)...)
}

// start starts a node and returns its cluster ID once it is up. The node runs until stop is called or the test ends.
func (h *subnetHost) start(t *testing.T, flags ...string) (clusterID string, stop func()) {
	t.Helper()
	log, err := os.Create(h.dir + ".log")
	must(t, err)
	defer log.Close()
	cmd := h.node(context.Background(), flags)
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	stop = sync.OnceFunc(func() {
		must(t, cmd.Process.Signal(syscall.SIGTERM))
		if err := cmd.Wait(); err != nil {
			t.Errorf("%s exited with %v:\n%s", h.namespace, err, h.log(t))
		}
	})
	t.Cleanup(stop)
	await(t, h.namespace+" to start", func(context.Context) (bool, error) {
		_, rest, _ := strings.Cut(h.log(t), " is up, cluster ")
		var complete bool
		if clusterID, _, complete = strings.Cut(rest, "\n"); !complete {
			return false, fmt.Errorf("its log: %s", h.log(t))
		}
		return true, nil
	})
	return clusterID, stop
}

// wantFailure runs a node that must exit with an error that contains all of want.
func (h *subnetHost) wantFailure(t *testing.T, flags []string, want ...string) {
	t.Helper()
	out, err := h.node(deadline(t, waitTimeout), flags).CombinedOutput()
	for _, text := range want {
		if err == nil || !strings.Contains(string(out), text) {
			t.Errorf("node %q: %v: %s; want an error with %q", flags, err, out, text)
		}
	}
	if _, err := os.Stat(filepath.Join(h.dir, "identity.json")); err == nil {
		t.Error("the node has bootstrapped or joined a cluster")
	}
}

func (h *subnetHost) log(t *testing.T) string {
	text, err := os.ReadFile(h.dir + ".log")
	must(t, err)
	return string(text)
}

// joinAuto returns the flags that join the cluster of h by mDNS.
func (h *subnetHost) joinAuto() []string {
	return []string{"--join", "auto", "--token-file", filepath.Join(h.dir, "join-token")}
}

// usesMulticast reports whether the host has sent a multicast packet or listens on the mDNS port.
func (h *subnetHost) usesMulticast(t *testing.T) bool {
	t.Helper()
	out, err := h.command(t.Context(), "sh", "-ec", "nft list table ip test; ss -Hlnu").CombinedOutput()
	must(t, err)
	return !strings.Contains(string(out), "counter packets 0 ") || strings.Contains(string(out), ":5353")
}

func TestJoinAuto(t *testing.T) {
	t.Parallel()
	lan := newSubnet(t)
	hidden, loopback, outsider := lan.addHost(t), lan.addHost(t), lan.addHost(t)
	hidden.start(t, "--mdns=false")
	loopback.start(t, "--cluster-listen", "127.0.0.1:9898", "--cluster-advertise", loopback.addr)
	t.Run("no node responds", func(t *testing.T) {
		outsider.wantFailure(t, hidden.joinAuto(), "no node responded", "5353", "--join HOST")
	})

	red, blue := lan.addHost(t), lan.addHost(t)
	redID, _ := red.start(t)
	blueID, stopBlue := blue.start(t, "--cluster-listen", blue.addr+":7000")
	t.Run("only other clusters respond", func(t *testing.T) {
		outsider.wantFailure(t, hidden.joinAuto(), red.addr+":9898", redID, blue.addr+":7000", blueID, "join-token")
	})

	secondRed, secondBlue := lan.addHost(t), lan.addHost(t)
	if got, _ := secondRed.start(t, red.joinAuto()...); got != redID {
		t.Errorf("the token of cluster %s joined %s", redID, got)
	}
	got, stopSecondBlue := secondBlue.start(t, blue.joinAuto()...)
	if got != blueID {
		t.Errorf("the token of cluster %s joined %s", blueID, got)
	}
	t.Run("a member restarts without its peers and its token", func(t *testing.T) {
		stopSecondBlue()
		stopBlue()
		if got, _ := secondBlue.start(t, "--join", "auto"); got != blueID {
			t.Errorf("cluster = %s, want %s", got, blueID)
		}
	})

	silent := lan.addHost(t)
	t.Run("invalid flags", func(t *testing.T) {
		silent.wantFailure(t, append(red.joinAuto(), "--cluster-listen", "localhost:9898"), "--cluster-listen")
		silent.wantFailure(t, append(red.joinAuto(), "--join", red.addr), "cannot be combined")
		silent.wantFailure(t, []string{"--join", "auto"}, "--token")
	})
	for h, want := range map[*subnetHost]bool{hidden: false, loopback: false, silent: false, red: true, outsider: true} {
		if got := h.usesMulticast(t); got != want {
			t.Errorf("%s uses multicast: %t, want %t", h.namespace, got, want)
		}
	}
}

// TestJoinAutoAfterRenumbering moves two running nodes to another subnet, which has no default route.
func TestJoinAutoAfterRenumbering(t *testing.T) {
	t.Parallel()
	lan := newSubnet(t)
	first, second := lan.addHost(t), lan.addHost(t)
	first.start(t)
	second.start(t, first.joinAuto()...)
	awaitContact := func() {
		await(t, "the first node to see "+second.addr, func(context.Context) (bool, error) {
			return strings.Contains(first.log(t), "addr="+second.addr+":9898"), nil
		})
	}
	awaitContact()

	for _, h := range []*subnetHost{first, second} {
		h.addr = strings.Replace(h.addr, "10.214.", "10.215.", 1)
		shell(t, fmt.Sprintf(`set -e
			ip -n %[1]s route del default
			ip -n %[1]s -4 addr flush dev eth0
			ip -n %[1]s addr add %[2]s/24 dev eth0
			ip -n %[1]s route add 224.0.0.251 dev eth0`, h.namespace, h.addr))
	}
	awaitContact()
}
