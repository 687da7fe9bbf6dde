package pullcache

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// dockerd is a real engine whose network has nothing but a proxy.
type dockerd struct {
	t         *testing.T
	network   *network
	authority *authority
	proxy     atomic.Pointer[Proxy]
	socket    string
	home      string
}

func startDockerd(t *testing.T, n *network) *dockerd {
	const address = "127.0.0.1:3128"
	d := &dockerd{t: t, network: n, authority: n.startJob(Config{}).proxy.authority}
	roots := filepath.Join(t.TempDir(), "roots.pem")
	must(t, os.WriteFile(roots, d.authority.pem(), 0o600))
	t.Setenv("SSL_CERT_FILE", roots)
	t.Setenv("HTTP_PROXY", address)
	t.Setenv("HTTPS_PROXY", address)
	t.Setenv("NO_PROXY", "localhost")

	engine, err := testcluster.StartEngine(t.Context(), nil)
	must(t, err)
	t.Cleanup(func() { must(t, engine.Close()) })
	d.socket = engine.Socket()

	listener, err := engine.Listen(address)
	must(t, err)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d.proxy.Load().ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return d
}

// nextJob gives the engine another proxy, and removes its images and logins.
func (d *dockerd) nextJob(cfg Config) {
	proxy := d.network.startJob(cfg).proxy
	proxy.authority = d.authority
	d.proxy.Store(proxy)
	d.home = d.t.TempDir()
	must(d.t, d.run("image prune --all --force"))
}

func (d *dockerd) run(args string) error {
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "docker", strings.Fields(args)...)
	cmd.Env = []string{"DOCKER_HOST=unix://" + d.socket, "HOME=" + d.home}
	cmd.Stdin = strings.NewReader(registrytest.Password)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("docker %s: %w: %s", args, err, out)
	}
	return nil
}

func TestWithDockerd(t *testing.T) {
	needs.Root(t)
	needs.Docker(t)
	n, distribution := newNetwork(t), registrytest.NewDistribution(t)
	var sent atomic.Int64
	front := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: distribution.Local})
	}}
	front.ModifyResponse = func(resp *http.Response) error {
		if resp.Request.Method == http.MethodGet {
			sent.Add(resp.ContentLength)
		}
		return nil
	}
	for _, address := range []string{"https://registry.test:443", "http://service:5000"} {
		n.serve(address, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			front.ServeHTTP(relocator{w, "http://" + distribution.Local, strings.TrimSuffix(address, ":443")}, r)
		}))
	}
	d, dir := startDockerd(t, n), t.TempDir()
	const base, login = "registry.test/base:1", "login --password-stdin --username " + registrytest.User
	stored := map[string]registry.Login{"registry.test": {Username: registrytest.User, Password: registrytest.Password}}

	d.nextJob(Config{Dir: dir})
	must(t, d.run(login+" registry.test"))
	must(t, d.run("pull "+base))
	first := sent.Swap(0)

	d.nextJob(Config{Dir: dir})
	wantError(t, d.run("pull "+base), "no basic auth credentials")

	d.nextJob(Config{Dir: dir, Access: registry.Access{Logins: stored, Services: []string{"service"}}})
	must(t, d.run("pull "+base))
	if second := sent.Load(); first < 500<<10 || second > 5<<10 {
		t.Errorf("the first job downloaded %d bytes, and the second %d", first, second)
	}

	wantError(t, d.run("login --password-stdin --username other registry.test"), "401")
	for _, host := range []string{"registry.test", "service:5000"} {
		image := host + "/" + host[:3] + ":1"
		must(t, d.run("tag "+base+" "+image))
		wantError(t, d.run("push "+image), "auth")
		must(t, d.run(login+" "+host))
		must(t, d.run("push "+image))
	}

	mirrors := []registry.Mirror{{Registry: "docker.io", Location: "registry.test"}}
	d.nextJob(Config{Access: registry.Access{PullNever: true, Logins: stored, Mirrors: mirrors, Services: []string{"service"}}})
	wantError(t, d.run("pull other.test/base:1"), "--pull never")
	wantError(t, d.run("pull missing"), "--pull never")
	must(t, d.run(login+" service:5000"))
	must(t, d.run("pull service:5000/ser:1"))
}

// relocator changes the server in the header Location.
type relocator struct {
	http.ResponseWriter
	from, to string
}

func (w relocator) WriteHeader(status int) {
	if rest, ok := strings.CutPrefix(w.Header().Get("Location"), w.from); ok {
		w.Header().Set("Location", w.to+rest)
	}
	w.ResponseWriter.WriteHeader(status)
}
