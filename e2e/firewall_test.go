package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
)

// TestDocumentedFirewallRules checks that the iptables rules in docs/security.md block narwhal's ports on other hosts,
// and no other port. It runs in network namespaces and does not change the host's firewall.
func TestDocumentedFirewallRules(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/security.md")
	must(t, err)
	var rules string
	for _, m := range fence.FindAllStringSubmatch(strings.ReplaceAll(string(page), "\n  ", "\n"), -1) {
		if strings.Contains(m[2], "DOCKER-USER") {
			rules = m[2]
		}
	}
	if rules == "" {
		t.Fatal("docs/security.md has no iptables rules")
	}
	daemon, _, tc := startPrivateEngine(t, "--iptables=true", "--ip-forward=true")
	const other = "198.51.100.2"
	namespace := daemon.Namespace() + "-o"
	shell(t, fmt.Sprintf(`set -e
		ip netns add %[1]s
		ip -n %[2]s link add other type veth peer name here netns %[1]s
		ip -n %[2]s addr add 198.51.100.1/30 dev other; ip -n %[2]s link set other up
		ip -n %[1]s addr add %[3]s/30 dev here; ip -n %[1]s link set here up`, namespace, daemon.Namespace(), other))
	t.Cleanup(func() { shell(t, "ip netns delete "+namespace) })
	for _, port := range []string{"9797", "9898", "8080"} {
		serveHello(t, namespace, net.JoinHostPort(other, port))
	}
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, inBusybox+`steps: [{command: 'for p in 9797 9898 8080; do nc -w 10 `+other+` $p </dev/null | grep -q hello && echo "reached $p"; done; echo done'}]`+"\n")
	wantReachable := func(want ...string) {
		t.Helper()
		b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
		wantStatus(t, b, fsm.Passed)
		var got []string
		for line := range strings.Lines(logText(t, c, job(t, b, "build").ID)) {
			if port, ok := strings.CutPrefix(strings.TrimSpace(line), "reached "); ok {
				got = append(got, port)
			}
		}
		if strings.Join(got, " ") != strings.Join(want, " ") {
			t.Errorf("the job reached ports %q on the other host, want %q", got, want)
		}
	}
	wantReachable("9797", "9898", "8080")
	shell(t, "set -e; exec nsenter --net=/run/netns/"+daemon.Namespace()+" sh -ec '"+rules+"'")
	wantReachable("8080")
}

func shell(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// serveHello listens on addr in a network namespace and writes "hello" to each connection.
func serveHello(t *testing.T, namespace, addr string) {
	t.Helper()
	target, err := os.Open("/run/netns/" + namespace)
	must(t, err)
	defer func() { _ = target.Close() }()
	listenErr := make(chan error)
	var listener net.Listener
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread exits instead of being reused in this namespace
		err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			listener, err = net.Listen("tcp", addr)
		}
		listenErr <- err
	}()
	must(t, <-listenErr)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte("hello\n"))
			_ = conn.Close()
		}
	}()
}
