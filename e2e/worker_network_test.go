package e2e

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// wantJobThrough runs a job on a worker that joins at url. It must be connected only to peer, which is HOST:PORT.
func wantJobThrough(t *testing.T, tc *testcluster.Cluster, url, peer string, env ...string) {
	r := repository(t)
	w := newWorker(t, tc, url, repoToken(t, tc, r).Secret)
	w.Env = env
	must(t, w.Start(deadline(t, waitTimeout)))
	j := startCounting(t, anyNode(t, tc), r)
	if out, err := runNarwhal(t, tc.Nodes[0], "", "shell", j.ID.String(), "--", "echo", "inside"); err != nil || out != "inside\n" {
		t.Errorf("the shell printed %q: %v", out, err)
	}
	connections := sockets(t, w.PID(), "--tcp")
	if len(connections) == 0 || slices.ContainsFunc(connections, func(line string) bool { return !strings.Contains(line, peer) }) {
		t.Errorf("want connections only to %s, got %q", peer, connections)
	}
	j.finish(t, w)
}

// TestWorkerBehindProxies runs the configurations in docs/installation.md.
func TestWorkerBehindProxies(t *testing.T) {
	t.Parallel()
	tc := cluster(t, planOnly(3, "--trusted-proxy", "127.0.0.0/8"))
	for _, proxy := range []string{"nginx", "caddy"} {
		t.Run(proxy, func(t *testing.T) {
			url, _ := startProxy(t, proxy, tc)
			wantJobThrough(t, tc, url, strings.TrimPrefix(url, "https://"))
		})
	}
}

// connectProxy returns an HTTP proxy that requires a password, and connects only the address name, to target.
func connectProxy(t *testing.T, name, target string) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", r.Header.Get("Proxy-Authorization"))
		if _, password, _ := r.BasicAuth(); r.Method != http.MethodConnect || r.Host != name || password != "hunter2" {
			http.Error(w, "not allowed", http.StatusForbidden)
			return
		}
		upstream, err := (&net.Dialer{}).DialContext(r.Context(), "tcp", target)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer upstream.Close()
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		var copying sync.WaitGroup
		copying.Go(func() { _, _ = io.Copy(upstream, conn); _ = upstream.Close() })
		_, _ = io.Copy(conn, upstream)
		_ = conn.Close()
		copying.Wait()
	}))
	t.Cleanup(server.Close)
	return server
}

// TestWorkerOverHTTPS connects workers to a node with --tls.
func TestWorkerOverHTTPS(t *testing.T) {
	t.Parallel()
	tc := cluster(t, planOnly(1, "--tls", "auto"))
	addr := strings.TrimPrefix(tc.Nodes[0].API, "https://")
	t.Run("direct", func(t *testing.T) { wantJobThrough(t, tc, tc.Nodes[0].API, addr) })
	t.Run("HTTPS_PROXY", func(t *testing.T) { // Go uses no proxy for a loopback address
		proxy := connectProxy(t, "ci.invalid:443", addr).Listener.Addr().String()
		wantJobThrough(t, tc, "https://ci.invalid", proxy, "HTTPS_PROXY=http://worker:hunter2@"+proxy, "NO_PROXY=", "no_proxy=")
	})
}

// logReceiver waits until a node has received a running job's log from its worker, and returns that node.
func logReceiver(t *testing.T, tc *testcluster.Cluster, id fsm.JobID) (receiver *testcluster.Node) {
	t.Helper()
	await(t, "a node to receive the log", func(context.Context) (bool, error) {
		for _, n := range tc.Nodes {
			if countFiles(t, n, "worker-logs/"+id.String()+"-*") > 0 {
				receiver = n
			}
		}
		return receiver != nil, nil
	})
	return receiver
}

// TestWorkerFailover stops a node in mid-job. The leader, the node at which the worker's stream ends and the node that
// receives its log are three different ones.
func TestWorkerFailover(t *testing.T) {
	t.Parallel()
	tc := cluster(t, planOnly(3))
	site := newIssuerSite(t, tc.Nodes[0]) // it serves as a load balancer
	for _, fault := range []string{"kill leader", "kill tunnel", "kill log", "freeze leader", "freeze tunnel", "freeze log"} {
		t.Run(fault, func(t *testing.T) {
			r, roles := repository(t), map[string]*testcluster.Node{"leader": leader(t, tc)}
			followers := slices.DeleteFunc(slices.Clone(tc.Nodes), func(n *testcluster.Node) bool { return n == roles["leader"] })
			roles["tunnel"] = followers[0]
			site.forwardTo(t, followers[0])
			w := newWorker(t, tc, site.url, repoToken(t, tc, r).Secret)
			must(t, w.Start(deadline(t, waitTimeout)))
			awaitRegistered(t, tc, w, true)
			site.forwardTo(t, followers[1])
			j := startCounting(t, anyNode(t, tc), r)
			roles["log"] = logReceiver(t, tc, j.ID)

			kind, role, _ := strings.Cut(fault, " ")
			victim := roles[role]
			j.c = nodeClient(t, tc.Nodes[(slices.Index(tc.Nodes, victim)+1)%len(tc.Nodes)])
			defer settle(t, tc)
			if kind == "kill" {
				must(t, victim.Kill())
				defer func() { must(t, victim.Start(deadline(t, waitTimeout))) }()
			} else {
				freeze(t, victim)
				defer func() { must(t, victim.Signal(syscall.SIGCONT)) }()
			}
			j.awaitMoreLines(t)
			j.finish(t, w)
			must(t, w.Vanish())
			j.finish(t, w)
		})
	}
}

// TestWorkerKeyRotation rotates the keys twice, while one worker runs a job, one is stopped and one has not joined yet.
func TestWorkerKeyRotation(t *testing.T) {
	t.Parallel()
	tc := cluster(t, planOnly(3))
	lasting, err := anyNode(t, tc).CreateToken(t.Context(), api.NewToken{Name: "ops", Role: fsm.RoleAdmin}, client.NewKey())
	must(t, err)
	for _, n := range tc.Nodes {
		n.Token = lasting.Secret
	}
	c, r := anyNode(t, tc), repository(t)
	must(t, c.SetSecret(t.Context(), r.Name, "KEY", "swordfish"))
	token := repoToken(t, tc, r).Secret
	stopped := startWorker(t, tc, token)
	awaitRegistered(t, tc, stopped, true)
	must(t, stopped.Stop())
	connected := startWorker(t, tc, token)
	j := startCounting(t, c, r)
	must(t, os.Remove(filepath.Join(filepath.Dir(connected.Dir), connected.Name+".token")))
	connected.Args = append(connected.Args, "--token-file", "")

	for range 2 {
		_, err := runNarwhal(t, tc.Nodes[0], "", "keys", "rotate", "--yes")
		must(t, err)
		j.awaitMoreLines(t)
	}
	j.finish(t, connected)
	must(t, connected.Stop())

	// The worker that was connected has a new certificate, so it needs no token.
	for _, w := range []*testcluster.Worker{connected, stopped, newWorker(t, tc, tc.Nodes[0].API, token)} {
		must(t, w.Start(deadline(t, waitTimeout)))
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"secrets: [KEY]\nsteps: [{command: 'echo ${#KEY}'}]\n")).ID)
		wantAttemptsOn(t, b, "build", w)
		wantLogLines(t, c, job(t, b, "build").ID, "9")
		must(t, errors.Join(w.Stop(), w.Exit()))
	}
}
