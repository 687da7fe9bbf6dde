package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestNetworkComesUpLate covers hosts that boot before the router after a power failure. A node that started without
// an address must advertise one as soon as it has it.
func TestNetworkComesUpLate(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "network")
	dir := t.TempDir()
	output, err := os.Create(filepath.Join(dir, "output"))
	must(t, err)
	defer output.Close()
	node := exec.CommandContext(t.Context(), "unshare", "--net", "sh", "-c", `ip link set lo up; exec "$0" "$@"`,
		binary, "node", "--executor", "process", "--data-dir", filepath.Join(dir, "data"))
	node.Stdout, node.Stderr = output, output
	must(t, node.Start())
	defer func() {
		must(t, node.Process.Signal(syscall.SIGTERM))
		if err := node.Wait(); err != nil {
			t.Errorf("the node exited with %v", err)
		}
		if t.Failed() {
			text, err := os.ReadFile(output.Name())
			t.Logf("node output (%v):\n%s", err, text)
		}
	}()
	awaitJoinLine := func(host string) {
		t.Helper()
		await(t, "a join command with the address "+host, func(context.Context) (bool, error) {
			text, err := os.ReadFile(output.Name())
			return bytes.Contains(text, []byte("narwhal node --join "+host+" ")), err
		})
	}
	awaitJoinLine("127.0.0.1")
	shell(t, fmt.Sprintf("exec nsenter --target %d --net sh -ec 'ip link add net0 type veth peer name far; ip addr add 10.213.0.7/24 dev net0; ip link set net0 up; ip link set far up; ip route add default dev net0'", node.Process.Pid))
	awaitJoinLine("10.213.0.7")
}

// TestNoDefaultRoute joins hosts whose only route is that of their subnet.
func TestNoDefaultRoute(t *testing.T) {
	t.Parallel()
	lan := newSubnet(t)
	addHost := func() *subnetHost {
		h := lan.addHost(t)
		shell(t, "ip -n "+h.namespace+" route del default")
		return h
	}
	first, second, outsider := addHost(), addHost(), addHost()
	join := []string{"--join", first.addr, "--token-file", filepath.Join(first.dir, "join-token")}

	_, stop := first.start(t, "--cluster-advertise", "127.0.1.1")
	outsider.wantFailure(t, join, "that node advertises 127.0.1.1:9898", "--cluster-advertise")
	stop()
	_, stopFirst := first.start(t)
	outsider.wantFailure(t, append(join, "--cluster-listen", "127.0.0.1:9898"), "would advertise 127.0.0.1", outsider.addr)

	// The second host gets its address after its node has started.
	shell(t, "ip -n "+second.namespace+" addr flush dev eth0")
	var link sync.WaitGroup
	link.Go(func() {
		err := testcluster.Await(deadline(t, waitTimeout), "a failed join", func(context.Context) (bool, error) {
			text, err := os.ReadFile(second.dir + ".log")
			return bytes.Contains(text, []byte("cannot join the cluster yet")), err
		})
		add := second.command(t.Context(), "ip", "addr", "add", second.addr+"/24", "dev", "eth0")
		if err := errors.Join(err, add.Run()); err != nil {
			t.Error(err)
		}
	})
	defer link.Wait()
	_, stopSecond := second.start(t, join...)
	awaitAddresses(t, first, second)

	// Release b1312b20 left each of the two nodes with a loopback address for the other.
	stopSecond()
	stopFirst()
	for _, h := range []*subnetHost{first, second} {
		path := filepath.Join(h.dir, "peers.json")
		peers, err := os.ReadFile(path)
		must(t, err)
		peers = []byte(strings.NewReplacer(first.addr, "127.0.0.1", second.addr, "127.0.0.1").Replace(string(peers)))
		must(t, os.WriteFile(path, peers, 0o600))
	}
	first.start(t)
	second.start(t, join...)
	awaitAddresses(t, first, second)
}

// awaitAddresses waits until each host's node lists all the nodes as alive, with the addresses of their hosts.
func awaitAddresses(t *testing.T, hosts ...*subnetHost) {
	t.Helper()
	for _, observer := range hosts {
		await(t, observer.namespace+" to know all addresses", func(ctx context.Context) (bool, error) {
			out, err := observer.command(ctx, binary, "nodes", "--data-dir", observer.dir,
				"--template", `{{range .}}{{.alive}} {{.addr}} {{.api_addr}};{{end}}`).CombinedOutput()
			missing := slices.ContainsFunc(hosts, func(h *subnetHost) bool {
				return !bytes.Contains(out, fmt.Appendf(nil, "true %s:9898 %[1]s:9797;", h.addr))
			})
			return !missing, errors.Join(err, fmt.Errorf("nodes: %s", out))
		})
	}
}
