package e2e

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/internal/testing/acmetest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// Pebble can validate each of these names with only one type of challenge.
const httpName, alpnName = "http.narwhal.test", "alpn.narwhal.test"

// challengeBalancer stands between Pebble and the nodes. It passes a challenge only if every node answers it.
type challengeBalancer struct {
	nodes atomic.Pointer[[]*testcluster.Node]
}

func (b *challengeBalancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var first []byte
	for _, n := range *b.nodes.Load() {
		req := httptest.NewRequestWithContext(r.Context(), r.Method, strings.Replace(n.API, "https", "http", 1)+r.URL.Path, nil)
		req.Host, req.RequestURI = r.Host, ""
		resp, err := http.DefaultTransport.RoundTrip(req)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		body, err := io.ReadAll(resp.Body)
		if errors.Join(err, resp.Body.Close()) != nil || first != nil && !bytes.Equal(body, first) {
			http.Error(w, "the nodes disagree", http.StatusBadGateway)
			return
		}
		first = body
	}
	_, _ = w.Write(first)
}

func (b *challengeBalancer) serveALPN(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	nodes := *b.nodes.Load()
	for _, n := range nodes {
		if chain, err := servedChain(ctx, n, alpnName, "acme-tls/1"); err != nil || len(chain) != 1 {
			return // a challenge certificate is self-signed
		}
	}
	upstream, err := net.Dial("tcp", strings.TrimPrefix(nodes[len(nodes)-1].API, "https://"))
	if err != nil {
		return
	}
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(conn, upstream) })
	_, _ = io.Copy(upstream, conn)
	_ = upstream.Close()
	copying.Wait()
}

// startBalancedPebble starts a paused Pebble that sends its challenges to b.
func startBalancedPebble(t *testing.T, b *challengeBalancer) *acmetest.Pebble {
	web := httptest.NewServer(b)
	t.Cleanup(web.Close)
	ln, err := net.Listen("tcp", testcluster.Loopback()+":0")
	must(t, err)
	var serving sync.WaitGroup
	t.Cleanup(func() { _ = ln.Close(); serving.Wait() })
	serving.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			serving.Go(func() { b.serveALPN(t.Context(), conn) })
		}
	})
	httpAddr, alpnAddr := web.Listener.Addr().(*net.TCPAddr), ln.Addr().(*net.TCPAddr)
	pebble := acmetest.Start(t, acmetest.Options{
		HTTPPort: httpAddr.Port, TLSPort: alpnAddr.Port, Hosts: map[string]net.IP{httpName: httpAddr.IP, alpnName: alpnAddr.IP},
	})
	pebble.Pause(t)
	return pebble
}

// awaitCertificate waits until n presents a certificate for name from roots, and returns its serial number.
func awaitCertificate(t *testing.T, n *testcluster.Node, name string, roots *x509.CertPool) (serial string) {
	t.Helper()
	await(t, n.Name+" to present a certificate for "+name, func(ctx context.Context) (bool, error) {
		chain, err := servedChain(ctx, n, name)
		if err != nil {
			return false, err
		}
		options := x509.VerifyOptions{DNSName: name, Roots: roots, Intermediates: x509.NewCertPool()}
		for _, cert := range chain[1:] {
			options.Intermediates.AddCert(cert)
		}
		serial = chain[0].SerialNumber.String()
		_, err = chain[0].Verify(options)
		return err == nil, err
	})
	return serial
}

func TestACME(t *testing.T) {
	t.Parallel()
	balancer := &challengeBalancer{}
	pebble := startBalancedPebble(t, balancer)
	tc := cluster(t, testcluster.Options{Nodes: 2, Args: []string{
		"--tls", "acme", "--acme-directory", pebble.Directory, "--acme-ca-file", pebble.CAFile,
		"--url", "https://" + httpName, "--tls-name", alpnName,
	}})
	stateless, err := tc.Add(deadline(t, waitTimeout), "--no-voter")
	must(t, err)
	balancer.nodes.Store(&tc.Nodes)
	pebble.Resume(t)

	serials := func(n *testcluster.Node) string {
		return fmt.Sprint(awaitCertificate(t, n, httpName, pebble.Roots), " ", awaitCertificate(t, n, alpnName, pebble.Roots))
	}
	want := serials(tc.Nodes[0])
	wantSame := func(when string, nodes ...*testcluster.Node) {
		for _, n := range nodes {
			if got := serials(n); got != want {
				t.Errorf("%s: %s presents the certificates %s, want %s", when, n.Name, got, want)
			}
		}
	}
	wantSame("at first", tc.Nodes...)
	if out, _, _ := cli(t, nil, "doctor", "--data-dir", stateless.Dir); !strings.Contains(out, httpName+" is valid") {
		t.Errorf("doctor does not report the certificate:\n%s", out)
	}
	log, err := os.ReadFile(filepath.Join(leader(t, tc).Dir, "raft", "raft.db"))
	must(t, err)
	if !bytes.Contains(log, []byte(httpName+".key")) || bytes.Contains(log, []byte("PRIVATE KEY")) {
		t.Error("the Raft log must have the private key, and only encrypted")
	}

	newCLIUser(t).run(t, "keys", "rotate", "--yes", "--data-dir", stateless.Dir)
	must(t, stateless.Stop())
	must(t, os.RemoveAll(filepath.Join(stateless.Dir, "acme")))
	must(t, stateless.Start(deadline(t, waitTimeout)))
	wantSame("after a key rotation", stateless)

	for _, n := range tc.Nodes {
		must(t, n.Stop())
	}
	must(t, stateless.Launch())
	wantSame("without a leader", stateless)
	if n := pebble.Issued(t); n != 2 {
		t.Errorf("Pebble issued %d certificates, want one for each name", n)
	}
}
