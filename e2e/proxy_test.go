package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/acmetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// documentedConfig returns the code block of a language in docs/installation.md. It replaces each old string in pairs,
// which must occur, with the new one that follows it.
func documentedConfig(t *testing.T, language string, pairs ...string) string {
	for _, m := range fence.FindAllStringSubmatch(document(t, "docs/installation.md"), -1) {
		if m[1] != language {
			continue
		}
		for i := 0; i < len(pairs); i += 2 {
			if !strings.Contains(m[2], pairs[i]) {
				t.Fatalf("the %s configuration no longer contains %q", language, pairs[i])
			}
		}
		return strings.NewReplacer(pairs...).Replace(m[2])
	}
	t.Fatalf("docs/installation.md has no %s block", language)
	return ""
}

// proxyCommand writes the documented configuration of a proxy to dir, and returns the command that runs it. Only the
// addresses and the certificate differ from the documentation.
func proxyCommand(t *testing.T, proxy, dir, addr string, cert acmetest.Certificate, tc *testcluster.Cluster) *exec.Cmd {
	var pairs []string
	for i, n := range tc.Nodes {
		pairs = append(pairs, fmt.Sprintf("10.0.0.%d:9797", i+1), strings.TrimPrefix(n.API, "http://"))
	}
	path := filepath.Join(dir, "config")
	if proxy == "caddy" {
		host, _, _ := strings.Cut(addr, ":")
		site := fmt.Sprintf("https://%s {\n\tbind %s\n\ttls %s %s", addr, host, cert.CertFile, cert.KeyFile)
		config := "{\n\tadmin off\n\tauto_https off\n}\n" + documentedConfig(t, "caddyfile", append(pairs, "ci.example.com {", site)...)
		must(t, os.WriteFile(path, []byte(config), 0o600))
		return exec.Command("caddy", "run", "--adapter", "caddyfile", "--config", path)
	}
	config := "daemon off; master_process off; pid nginx.pid; events {}\nhttp {\naccess_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path " + kind + ";\n"
	}
	config += documentedConfig(t, "nginx", append(pairs, "listen 443", "listen "+addr,
		"/etc/ssl/narwhal/fullchain.pem", cert.CertFile, "/etc/ssl/narwhal/privkey.pem", cert.KeyFile)...)
	must(t, os.WriteFile(path, []byte(config+"}\n"), 0o600))
	return exec.Command("/usr/sbin/nginx", "-p", dir, "-e", "stderr", "-c", path)
}

// startProxy starts a proxy on loopback and returns its URL and its certificate.
func startProxy(t *testing.T, proxy string, tc *testcluster.Cluster) (url string, cert acmetest.Certificate) {
	needs.Packages(t, "https")
	dir, host, output := t.TempDir(), testcluster.Loopback(), &tailBuffer{}
	addr := acmetest.FreeAddr(t, host)
	cert = acmetest.NewCertificate(t, host)
	cmd := proxyCommand(t, proxy, dir, addr, cert, tc)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"HOME=" + dir}, output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: run scripts/deps.sh https", err)
	}
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			t.Logf("output of %s:\n%s", proxy, output)
		}
	})
	c := proxyClient(t, "https://"+addr, cert.Roots, tc)
	await(t, proxy+" to respond", func(ctx context.Context) (bool, error) {
		_, err := c.Whoami(ctx)
		return err == nil, err
	})
	return "https://" + addr, cert
}

func proxyClient(t *testing.T, url string, roots *x509.CertPool, tc *testcluster.Cluster) *client.Client {
	c, err := client.New(client.Config{
		Addrs: []string{url}, Token: tc.Nodes[0].Token, Transport: client.NewTransport(&tls.Config{RootCAs: roots}),
	})
	must(t, err)
	return c
}

// TestReverseProxies runs the configurations in docs/installation.md.
func TestReverseProxies(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte(webhookSecret), 0o600))
	tc := cluster(t, testcluster.Options{Protocol: "file,http", Args: []string{
		"--webhook-secret-file", secret, "--github-host", f.host, "--trusted-proxy", "127.0.0.0/8",
	}})
	for _, proxy := range []string{"nginx", "caddy"} {
		t.Run(proxy, func(t *testing.T) {
			url, cert := startProxy(t, proxy, tc)
			user, c := newCLIUser(t), proxyClient(t, url, cert.Roots, tc)
			user.run(t, "login", url, "--ca-file", cert.CAFile, "--token-file", filepath.Join(tc.Nodes[0].Dir, "api-token"))

			id, release := waitingJob(t, tc.Nodes[0])
			for range tc.Nodes { // the proxy may choose any node
				if out := user.run(t, "shell", id.String(), "--", "echo", "inside"); out != "inside" {
					t.Errorf("the shell printed %q", out)
				}
			}
			// The job ends only if the proxy passes on the start of the stream.
			must(t, c.FollowLog(deadline(t, waitTimeout), id, 0, func(client.LogEvent) error {
				return os.WriteFile(release, nil, 0o600)
			}))
			largePush(t, user)
			wantStatus(t, awaitEnd(t, c, largeWebhook(t, f, url+"/hooks/github", cert.Roots, "acme/"+proxy)), fsm.Passed)
		})
	}
}

// largePush builds a working tree with 32 MiB that cannot be compressed.
func largePush(t *testing.T, user cliUser) {
	dir, data := t.TempDir(), make([]byte, 32<<20)
	_, _ = rand.Read(data)
	pipeline := fmt.Sprintf("%ssteps: [{command: 'test $(wc -c < large) = %d'}]\n", smallJob, len(data))
	must(t, os.WriteFile(filepath.Join(dir, "large"), data, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "narwhal.yml"), []byte(pipeline), 0o600))
	must(t, exec.Command("git", "init", "-q", dir).Run())
	user.run(t, "push", "-C", dir, "--repo", "acme/large")
}

// largeWebhook sends a push webhook of 20 MiB over HTTP/2, and returns its build.
func largeWebhook(t *testing.T, f *forge, url string, roots *x509.CertPool, repo string) fsm.BuildID {
	r := f.repository(t, repo)
	body := f.pushBody(t, r, commit(t, r, smallJob+"steps: [{command: 'true'}]\n"))
	body = append([]byte(`{"padding":"`+strings.Repeat("x", 20<<20)+`",`), body[1:]...)
	req, err := http.NewRequestWithContext(deadline(t, waitTimeout), http.MethodPost, url, bytes.NewReader(body))
	must(t, err)
	req.Header.Set("Content-Type", "application/json")
	for key, value := range signedHeaders(rand.Text(), webhookSecret, body) {
		req.Header.Set(key, value)
	}
	resp, err := (&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}).RoundTrip(req)
	must(t, err)
	defer resp.Body.Close()
	var result webhookResponse
	if err := json.NewDecoder(resp.Body).Decode(&result); err != nil || result.Build == 0 {
		t.Fatalf("the webhook got %s, %+v, %v", resp.Status, result, err)
	}
	return result.Build
}
