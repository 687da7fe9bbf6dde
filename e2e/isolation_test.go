package e2e

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestJobsCannotReachOwnNode checks that a job, which can reach its host through the network's gateway, gets no
// response from narwhal's ports there. This must hold after narwhal is killed during the job, while it restarts, and
// on a network that the killed process created. The test runs without the job firewall.
func TestJobsCannotReachOwnNode(t *testing.T) {
	t.Parallel()
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{"--warm", "0", "--job-firewall=false"}})
	n := tc.Nodes[0]
	host := bridgeAddress(t, e) // test nodes listen only on loopback, which jobs cannot reach anyway
	must(t, n.Kill())
	must(t, n.Move(host))
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)

	control, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	must(t, err)
	plain := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: waitTimeout}
	t.Cleanup(func() { _ = plain.Close() })
	go func() { _ = plain.Serve(control) }()
	request := []byte("GET /healthz HTTP/1.0\r\n\r\n")
	ports := map[string][]byte{strings.TrimPrefix(n.API, "http://"): request, n.ClusterAddr(): clientHello(t)}
	for addr, payload := range ports {
		if len(exchange(t, addr, payload)) == 0 {
			t.Fatalf("%s does not respond to the host itself", addr)
		}
	}
	var probe strings.Builder
	for addr, payload := range ports {
		_, port, err := net.SplitHostPort(addr)
		must(t, err)
		fmt.Fprintf(&probe, "for a in %s $gw; do if [ $(echo %s | base64 -d | nc -w 2 $a %s 2>/dev/null | wc -c) != 0 ]; then echo \"reached $a:%s\"; fi; done; ",
			host, base64.StdEncoding.EncodeToString(payload), port, port)
	}
	_, port, err := net.SplitHostPort(control.Addr().String())
	must(t, err)
	steps := `
    steps:
      - command: |
          gw=$(ip route | sed -n 's/default via \([0-9.]*\).*/\1/p')
          until printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 5 ` + host + ` ` + port + ` | grep -q HTTP; do :; done; echo knocking
          while test ! -e go; do ` + probe.String() + `done
          ` + probe.String() + `
          echo knocked
`
	file := inBusybox + `
jobs:
  plain:` + steps + `
  beside:
    services: [{name: db, image: ` + busyboxImage + `, command: [sleep, "600"]}]` + steps
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, file)
	for _, disrupt := range []func() error{func() error { return nil }, n.Kill, n.Kill} {
		created := trigger(t, c, r, sha)
		names := []string{"plain", "beside"}
		for _, name := range names {
			awaitLog(t, c, awaitRunning(t, c, created.ID, name).ID, "knocking\n")
		}
		b := awaitRunning(t, c, created.ID, "plain")
		beside := awaitRunning(t, c, created.ID, "beside")
		must(t, disrupt())
		if !n.Running() {
			must(t, n.Start(deadline(t, waitTimeout)))
			settle(t, tc)
		}
		for _, id := range []fsm.JobID{b.ID, beside.ID} {
			for _, found := range e.containers(t, id) {
				if found.Config.Labels["narwhal.role"] == "job" {
					touchInWorkspace(t, found, "go")
				}
			}
		}
		result := awaitEnd(t, c, created.ID)
		wantStatus(t, result, fsm.Passed)
		for _, name := range names {
			if text := logText(t, c, job(t, result, name).ID); strings.Contains(text, "reached") || !strings.Contains(text, "knocked") {
				t.Errorf("job %s:\n%s", name, text)
			}
		}
	}
}

// TestJobsCannotReachOtherNodes checks that the job firewall blocks the ports of all nodes, even while the job's own
// node is killed and restarts, and leaves other ports on their address open. A node with --job-firewall=false must
// not block them, and the status must show that.
func TestJobsCannotReachOtherNodes(t *testing.T) {
	t.Parallel()
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 2, Args: []string{"--warm", "0"}})
	firewalled, open := tc.Nodes[0], tc.Nodes[1]
	host := bridgeAddress(t, e)
	open.Args = []string{"--job-firewall=false"}
	for _, n := range tc.Nodes {
		must(t, n.Kill())
		must(t, n.Move(host))
	}
	var ports []string
	for _, n := range tc.Nodes {
		must(t, n.Start(deadline(t, waitTimeout)))
		for _, addr := range []string{strings.TrimPrefix(n.API, "http://"), n.ClusterAddr()} {
			_, port, err := net.SplitHostPort(addr)
			must(t, err)
			ports = append(ports, port)
		}
	}
	settle(t, tc)
	other, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	must(t, err)
	plain := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: waitTimeout}
	t.Cleanup(func() { _ = plain.Close() })
	go func() { _ = plain.Serve(other) }()
	_, port, err := net.SplitHostPort(other.Addr().String())
	must(t, err)

	probe := `for p in ` + strings.Join(ports,
		" ") + `; do nc -w 2 ` + host + ` $p </dev/null 2>&1 | grep -q refused || echo "reached $p"; done`
	steps := `
    steps:
      - command: |
          until printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 5 ` + host + ` ` + port + ` | grep -q HTTP; do :; done; echo knocking
          while test ! -e go; do ` + probe + `; done
          ` + probe + `
          echo knocked
`
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, inBusybox+`
jobs:
  walled:
    labels: {node: n1}`+steps+`
  beside:
    labels: {node: n1}
    services: [{name: db, image: `+busyboxImage+`, command: [sleep, "600"]}]`+steps+`
  open:
    labels: {node: n2}`+steps))
	names := []string{"walled", "beside", "open"}
	for _, name := range names {
		awaitLog(t, c, awaitRunning(t, c, created.ID, name).ID, "knocking\n")
	}
	must(t, firewalled.Kill())
	must(t, firewalled.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	await(t, "the status to show only the node without a firewall as open", func(ctx context.Context) (bool, error) {
		s, err := c.Status(ctx)
		isOpen := make(map[fsm.NodeID]bool)
		for _, m := range s.Members {
			isOpen[m.ID] = m.Open
		}
		return isOpen[open.ID] && !isOpen[firewalled.ID], err
	})
	for _, name := range names {
		for _, found := range e.containers(t, awaitRunning(t, c, created.ID, name).ID) {
			if found.Config.Labels["narwhal.role"] == "job" {
				touchInWorkspace(t, found, "go")
			}
		}
	}
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	for _, name := range names {
		text := logText(t, c, job(t, b, name).ID)
		for _, port := range ports {
			if got, want := strings.Contains(text, "reached "+port), name == "open"; got != want {
				t.Errorf("job %s reached port %s: %t, want %t:\n%.2000s", name, port, got, want, text)
			}
		}
	}
}

// TestMissingNft runs nodes on a host without nft. A node with an explicit --job-firewall must fail to start.
// Without the flag it must start and report what is missing.
func TestMissingNft(t *testing.T) {
	t.Parallel()
	git, err := exec.LookPath("git")
	must(t, err)
	path := t.TempDir()
	must(t, os.Symlink(git, filepath.Join(path, "git")))
	env := []string{"PATH=" + path}
	_, stderr, code := cli(t, env, "node", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0",
		"--cluster-listen", "127.0.0.1:0", "--job-firewall")
	if code != 1 || !strings.Contains(stderr, "--job-firewall: ") || !strings.Contains(stderr, `"nft": executable file not found`) {
		t.Errorf("exit status %d: %s", code, stderr)
	}
	tc, _ := dockerCluster(t, testcluster.Options{Nodes: 1, Env: env})
	n := tc.Nodes[0]
	await(t, "the status to report the missing firewall", func(ctx context.Context) (bool, error) {
		s, err := nodeClient(t, n).Status(ctx)
		return err == nil && s.Members[0].Open, err
	})
	out, _, _ := cli(t, nil, "status", "--addr", n.API, "--data-dir", n.Dir)
	if !strings.Contains(out, "no job firewall") || !strings.Contains(out, "on n1") ||
		strings.Count(n.Log(), `"nft\": executable file not found`) != 1 {
		t.Errorf("status:\n%s\nnode log:\n%s", out, n.Log())
	}
}

// dropTable deletes a node's nftables table, and reports whether it existed.
func dropTable(ctx context.Context, n *testcluster.Node) bool {
	return exec.CommandContext(ctx, "nft", "delete", "table", "inet", "narwhal_"+string(n.ID)).Run() == nil
}

// TestContainerFlags checks that --job-networks, --job-processes and --pull apply to containers.
func TestContainerFlags(t *testing.T) {
	t.Parallel()
	tc, _ := dockerCluster(t, testcluster.Options{
		Nodes: 1, Args: []string{"--pull", "never", "--job-networks", "10.177.0.0/20", "--job-processes", "99"},
	})
	c := anyNode(t, tc)
	const script = "hostname -i | grep -o '^10[.]177[.]'; cat /sys/fs/cgroup/pids.max 2>/dev/null || cat /sys/fs/cgroup/pids/pids.max"
	b := buildFile(t, c, inBusybox+`
jobs:
  plain: {steps: [{command: "`+script+`"}]}
  beside: {services: [{name: db, image: `+busyboxImage+`, command: [sleep, "600"]}], steps: [{command: "`+script+`"}]}
  pulls: {image: "127.0.0.1:1/no/such:image", retry: {max: 0, when: [image_pull]}, allow_failure: true, steps: [{command: echo never}]}
`)
	wantStatus(t, b, fsm.Passed)
	for _, name := range []string{"plain", "beside"} {
		wantLogLines(t, c, job(t, b, name).ID, "10.177.", "99")
	}
	if j := job(t, b, "pulls"); j.Cause != fsm.CauseImagePull || !strings.Contains(j.Reason, `the node's pull policy is "never"`) {
		t.Errorf("pulls: %s", summarize(b))
	}
}

// bridgeAddress returns the host's address on the engine's default bridge network.
func bridgeAddress(t *testing.T, e engine) string {
	t.Helper()
	found, err := e.api.NetworkInspect(deadline(t, waitTimeout), "bridge", client.NetworkInspectOptions{})
	must(t, err)
	if len(found.Network.IPAM.Config) == 0 {
		t.Fatal("the engine's bridge has no addresses")
	}
	return found.Network.IPAM.Config[0].Subnet.Masked().Addr().Next().String()
}

// exchange sends payload to addr and returns the start of the response.
func exchange(t *testing.T, addr string, payload []byte) []byte {
	t.Helper()
	conn, err := net.DialTimeout("tcp", addr, waitTimeout)
	must(t, err)
	defer func() { _ = conn.Close() }()
	must(t, conn.SetDeadline(time.Now().Add(waitTimeout)))
	_, err = conn.Write(payload)
	must(t, err)
	data := make([]byte, 1<<10)
	got, err := conn.Read(data)
	if err != nil {
		t.Logf("%s: %v", addr, err)
	}
	return data[:got]
}

// clientHello returns the first message of a TLS handshake.
func clientHello(t *testing.T) []byte {
	t.Helper()
	ours, theirs := net.Pipe()
	go func() {
		_ = tls.Client(theirs, &tls.Config{ServerName: "narwhal", InsecureSkipVerify: true}).Handshake()
	}()
	defer func() { _ = ours.Close() }()
	data := make([]byte, 16<<10)
	got, err := ours.Read(data)
	must(t, err)
	return data[:got]
}
