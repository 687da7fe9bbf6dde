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

// TestFirewallOfThePage: the lines that docs/isolation.md gives keep jobs from narwhal's
// ports on other machines, and from nothing else. All of it is in namespaces: the
// machine's own firewall is not touched.
func TestFirewallOfThePage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/isolation.md")
	must(t, err)
	var lines string
	for _, m := range fence.FindAllStringSubmatch(strings.ReplaceAll(string(page), "\n  ", "\n"), -1) {
		if strings.Contains(m[2], "DOCKER-USER") {
			lines = m[2]
		}
	}
	if lines == "" {
		t.Fatal("the page has no lines for the firewall")
	}
	own, _, l := startPrivateEngine(t, "--iptables=true", "--ip-forward=true")
	const other = "198.51.100.2"
	space := own.Space() + "-o"
	shell(t, fmt.Sprintf(`set -e
		ip netns add %[1]s
		ip -n %[2]s link add other type veth peer name here netns %[1]s
		ip -n %[2]s addr add 198.51.100.1/30 dev other; ip -n %[2]s link set other up
		ip -n %[1]s addr add %[3]s/30 dev here; ip -n %[1]s link set here up`, space, own.Space(), other))
	t.Cleanup(func() { shell(t, "ip netns delete "+space) })
	for _, port := range []string{"9797", "9898", "8080"} {
		greet(t, space, net.JoinHostPort(other, port))
	}
	c, r := anyNode(t, l), repository(t)
	sha := commit(t, r, inBusybox+`steps: [{command: 'for p in 9797 9898 8080; do nc -w 10 `+other+` $p </dev/null | grep -q hello && echo "reached $p"; done; echo knocked'}]`+"\n")
	knock := func(want ...string) {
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
			t.Errorf("a job reaches the ports %q of another machine, want %q", got, want)
		}
	}
	knock("9797", "9898", "8080")
	shell(t, "set -e; exec nsenter --net=/run/netns/"+own.Space()+" sh -ec '"+lines+"'")
	knock("8080")
}

func shell(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// greet says hello to whoever connects to an address of a network namespace.
func greet(t *testing.T, space, addr string) {
	t.Helper()
	target, err := os.Open("/run/netns/" + space)
	must(t, err)
	defer func() { _ = target.Close() }()
	created := make(chan error)
	var listener net.Listener
	go func() {
		runtime.LockOSThread() // for good: the thread ends with this function, and its namespace with it
		err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			listener, err = net.Listen("tcp", addr)
		}
		created <- err
	}()
	must(t, <-created)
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
