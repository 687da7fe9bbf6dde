package pullcache

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/internal/job/registry"
)

func TestSecondJobDownloadsNoLayer(t *testing.T) {
	withRegistries(t, func(t *testing.T, n *network, f *fakeRegistry) {
		dir := t.TempDir()
		f.add(t, "acme/api:1")
		must(t, n.startJob(Config{Dir: dir}).pull("registry.test/acme/api:1", ownLogin))
		if sent := f.sent.Swap(0); sent < layerSize {
			t.Fatalf("the first job downloaded %d bytes", sent)
		}

		must(t, n.startJob(Config{Dir: dir}).pull("registry.test/acme/api:1", ownLogin))
		must(t, n.startJob(withLogin(dir, "registry.test")).pull("registry.test/acme/api:1", anonymous))
		if sent := f.sent.Swap(0); sent > 10 {
			t.Errorf("later jobs downloaded %d bytes", sent)
		}

		f.add(t, "acme/api:1")
		must(t, n.startJob(Config{Dir: dir}).pull("registry.test/acme/api:1", ownLogin))
		if sent := f.sent.Load(); sent < layerSize {
			t.Errorf("after the tag has moved, a job downloaded %d bytes", sent)
		}
	})
}

func TestMirrors(t *testing.T) {
	n, hub, mirror := newNetwork(t), newRegistry(), newRegistry()
	mirror.add(t, "hub/library/busybox:1")
	hub.add(t, "library/debian:1")
	n.serve("https://mirror.test:443", mirror)

	cfg := withLogin(t.TempDir(), "mirror.test")
	cfg.Logins["docker.io"] = storedLogin
	cfg.Mirrors = []registry.Mirror{{Registry: "docker.io", Location: "down.test"}, {Registry: "docker.io", Location: "mirror.test/hub"}}
	j := n.startJob(cfg)
	must(t, j.pull("registry-1.docker.io/library/busybox:1", anonymous)) // while the registry is down
	must(t, j.pull("registry-1.docker.io/library/busybox:1", ownLogin))

	n.serve("https://registry-1.docker.io:443", hub)
	must(t, j.pull("registry-1.docker.io/library/debian:1", anonymous))

	const head, oci = "HEAD https://registry-1.docker.io/v2/library/busybox/manifests/1", "application/vnd.oci.image."
	if got := j.send(head, "Accept", oci+"manifest.v1+json, "+oci+"index.v1+json, */*"); got.code != http.StatusOK {
		t.Errorf("containerd's pull got %s", got.status)
	}
	if got := j.send(head, "Accept", oci+"manifest.v1+json, */*"); got.code != http.StatusUnauthorized {
		t.Errorf("containerd's push got %s, which is not the registry's response", got.status)
	}
}

func TestRegistriesWithoutTLS(t *testing.T) {
	n := newNetwork(t)
	for _, host := range []string{"service:5000", "insecure.test:5000", "other.test:5000"} {
		n.serve("http://"+host, newRegistry())
	}
	cfg := Config{Dir: t.TempDir(), Access: registry.Access{Services: []string{"service"}, Insecure: []string{"insecure.test:5000"}}}
	cfg.Upstream.HTTPProxy = "http://down.test"
	j := n.startJob(cfg)

	for _, image := range []string{"service:5000/api:1", "insecure.test:5000/api:1"} {
		must(t, j.push(image, ownLogin))
		must(t, j.pull(image, ownLogin))
	}
	wantError(t, j.pull("other.test:5000/api:1", ownLogin), "--insecure-registry other.test:5000")
}

func TestPullNever(t *testing.T) {
	n, f := newNetwork(t), newRegistry()
	layer := f.add(t, "public/api:1")
	for _, address := range []string{"https://mirror.test:443", "http://service:5000", "http://insecure.test:5000"} {
		n.serve(address, f)
	}
	var requests atomic.Int32
	for _, address := range []string{"https://registry.test:443", "https://mirrored.test:443"} {
		n.serve(address, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			f.ServeHTTP(w, r)
		}))
	}
	j := n.startJob(Config{Access: registry.Access{
		PullNever: true, Services: []string{"service"}, Insecure: []string{"insecure.test:5000"},
		Mirrors: []registry.Mirror{{Registry: "mirrored.test", Location: "mirror.test"}},
	}})

	for _, host := range []string{"service:5000", "mirror.test", "mirrored.test"} {
		must(t, j.pull(host+"/public/api:1", anonymous))
	}
	wantError(t, j.pull("insecure.test:5000/public/api:1", anonymous), "--pull never")
	wantError(t, j.pull("registry.test/public/api:1", anonymous), "--pull never")
	wantError(t, j.pull("registry.test/public/api:1", ownLogin), "--pull never")
	wantError(t, j.pull("mirrored.test/public/api:2", anonymous), "--pull never")
	for _, request := range []string{"HEAD /manifests/1", "GET /blobs/" + layer} {
		got := j.send(strings.Replace(request, " ", " https://registry.test/v2/public/api", 1))
		if got.code != http.StatusForbidden || !strings.Contains(got.status, "--pull never") {
			t.Errorf("%s: got %s", request, got.status)
		}
	}

	// BuildKit shows no message for 404. A client that looks for an image's signatures or attestations needs that status.
	for path, want := range map[string]int{
		"manifests/2": http.StatusForbidden, "manifests/" + strings.Replace(layer, ":", "-", 1): http.StatusNotFound,
	} {
		if got := j.send("HEAD https://mirrored.test/v2/public/api/" + path); got.code != want {
			t.Errorf("%s: got %s, want %d", path, got.status, want)
		}
	}
	if requests.Load() > 0 {
		t.Errorf("the registries got %d requests", requests.Load())
	}

	must(t, j.push("registry.test/acme/api:1", ownLogin))
}

func TestOtherTrafficPassesThrough(t *testing.T) {
	n := newNetwork(t)
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "https://elsewhere.test/")
		w.WriteHeader(http.StatusFound)
		_, _ = fmt.Fprint(w, r.Method, " ", r.RequestURI, " ", r.Header.Get("Authorization"), r.Header.Get("X-Forwarded-For"))
	})
	n.serve("https://git.test:443", echo)
	n.serve("http://git.test:80", echo)
	j := n.startJob(Config{Access: registry.Access{PullNever: true}})

	for _, scheme := range []string{"http", "https"} {
		got := j.send("POST "+scheme+"://git.test/a%2Fb?c=1;d", "Authorization", "Basic abc")
		if got.body != "POST /a%2Fb?c=1;d Basic abc" || got.header.Get("Location") != "https://elsewhere.test/" {
			t.Errorf("%s: got %+v", scheme, got)
		}
	}

	stranger := newNetwork(t)
	stranger.serve("https://git.test:443", echo)
	untrusted, _ := stranger.servers.Load("git.test:443")
	n.servers.Store("git.test:443", untrusted)
	if got := n.startJob(Config{}).send("GET https://git.test/"); !strings.Contains(got.status, "ca-bundle") {
		t.Errorf("an unknown authority gave %s", got.status)
	}
}

func TestUpstreamProxy(t *testing.T) {
	outside, f := newNetwork(t), newRegistry()
	f.add(t, "public/api:1")
	outside.serve("https://registry.test:443", f)
	outside.serve("http://files.test:80", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "file")
	}))
	upstream := outside.startJob(Config{}).proxy

	n := newNetwork(t)
	n.serve("http://proxy.test:3128", upstream)
	cfg := withLogin(t.TempDir(), "registry.test")
	cfg.Roots = upstream.Authority()
	env := map[string]string{"https_proxy": "proxy.test:3128", "HTTP_PROXY": "proxy.test:3128"}
	cfg.Upstream = registry.ProxyOf(func(name string) string { return env[name] })
	j := n.startJob(cfg)

	must(t, j.pull("registry.test/public/api:1", anonymous))
	if got := j.send("GET http://files.test/"); got.body != "file" {
		t.Errorf("got %+v", got)
	}
}
