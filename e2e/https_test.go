package e2e

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// cliUser runs client commands on a machine without a node.
type cliUser struct{ env []string }

func newCLIUser(t *testing.T) cliUser { return cliUser{[]string{"NARWHAL_CONFIG_DIR=" + t.TempDir()}} }

func (u cliUser) run(t *testing.T, args ...string) string {
	t.Helper()
	out, stderr, code := cli(t, u.env, args...)
	if code != 0 {
		t.Fatalf("narwhal %q exited with %d:\n%s%s", args, code, out, stderr)
	}
	return strings.TrimSpace(out)
}

func (u cliUser) wantError(t *testing.T, want string, args ...string) {
	t.Helper()
	if _, stderr, code := cli(t, u.env, args...); code == 0 || !strings.Contains(stderr, want) {
		t.Errorf("narwhal %q exited with %d, want an error with %q: %s", args, code, want, stderr)
	}
}

// waitingJob starts a job on n that prints "first", waits for the returned file, and prints "last".
func waitingJob(t *testing.T, n *testcluster.Node) (id fsm.JobID, release string) {
	c, r, release := nodeClient(t, n), repository(t), filepath.Join(t.TempDir(), "release")
	created := trigger(t, c, r, commit(t, r, smallJob+"labels: {node: "+n.Name+"}\nsteps:\n  - command: |\n"+
		"      echo fir'st'\n      until test -e "+release+"; do sleep 0.1; done\n      echo la'st'\n"))
	return awaitRunning(t, c, created.ID, "build").ID, release
}

// servedChain returns the unverified certificates that a node presents for a server name.
func servedChain(ctx context.Context, n *testcluster.Node, name string, protocols ...string) ([]*x509.Certificate, error) {
	dialer := tls.Dialer{Config: &tls.Config{ServerName: name, NextProtos: protocols, InsecureSkipVerify: true}}
	conn, err := dialer.DialContext(ctx, "tcp", strings.TrimPrefix(n.API, "https://"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates, nil
}

func TestHTTPS(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: []string{"--tls", "auto"}})
	server, operator, ops, other := follower(t, tc), newCLIUser(t), newCLIUser(t), newCLIUser(t)
	onHost := func(args ...string) string { return operator.run(t, append(args, "--data-dir", server.Dir)...) }
	fingerprint, token := onHost("ca", "--template", "{{.fingerprint}}"), filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte(onHost("token", "create", "ops", "--role", "admin")), 0o600))
	if out, stderr, _ := cli(t, nil, "doctor", "--data-dir", server.Dir); !strings.Contains(out, "redundancy") {
		t.Errorf("doctor did not reach the node:\n%s%s", out, stderr)
	}

	ops.wantError(t, "requires HTTPS", "login", strings.Replace(server.API, "https", "http", 1), "--token-file", token)
	ops.wantError(t, fingerprint, "login", server.API, "--token-file", token)
	for _, u := range []cliUser{ops, other} {
		u.run(t, "login", server.API, "--token-file", token, "--ca-fingerprint", fingerprint)
	}
	id, release := waitingJob(t, leader(t, tc))
	if out := ops.run(t, "shell", id.String(), "--", "echo", "inside"); out != "inside" {
		t.Errorf("the shell printed %q", out)
	}
	httpsFailover(t, tc, server, id, release)

	must(t, server.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	ops.run(t, "keys", "rotate", "--yes")
	ops.run(t, "whoami")
	other.wantError(t, "keys were rotated", "whoami")
	other.wantError(t, "was not sent", "login", server.API, "--token-file", token, "--ca-fingerprint", fingerprint)
	onHost("keys", "rotate", "--yes")
	other.run(t, "login", server.API, "--token-file", token, "--ca-fingerprint", onHost("ca", "--template", "{{.fingerprint}}"))
	other.run(t, "whoami")
}

// httpsFailover follows a job's log at server with a browser and a client, and kills server.
func httpsFailover(t *testing.T, tc *testcluster.Cluster, server *testcluster.Node, id fsm.JobID, release string) {
	ctx := deadline(t, waitTimeout)
	chain, err := servedChain(ctx, server, tlstrust.NodeName)
	must(t, err)
	caKey := sha256.Sum256(chain[1].RawSubjectPublicKeyInfo)
	b := newBrowserTab(t, chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(caKey[:])))
	b.signIn(strings.Replace(server.API, "https", "http", 1), server) // it is redirected
	b.do(chromedp.Navigate(server.API+"/jobs/"+id.String()+"/log"), chromedp.WaitVisible("#lines"))
	b.await("the first line", `document.querySelector("#lines").textContent.includes("first")`)

	roots := x509.NewCertPool()
	roots.AddCert(chain[1])
	c, err := client.New(client.Config{
		Addrs: []string{server.API}, Token: server.Token, Transport: client.NewTransport(&tls.Config{RootCAs: roots}),
	})
	must(t, err)
	must(t, c.FollowLog(ctx, id, 0, func(client.LogEvent) error {
		if !server.Running() {
			return nil
		}
		must(t, server.Kill())
		b.await("the page to report the failover", `document.querySelector("#elsewhere a") !== null`)
		return os.WriteFile(release, nil, 0o600)
	}))
	b.await("the last line", `document.querySelector("#lines").textContent.includes("last")`)
	b.wantNoProblems()
	wantStatus(t, awaitEnd(t, anyNode(t, tc), id.Build), fsm.Passed)
}
