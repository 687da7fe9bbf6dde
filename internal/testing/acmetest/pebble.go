// Package acmetest runs Pebble, the test ACME server of Let's Encrypt, and creates certificates for tests.
//
// Invariant: Pebble listens on loopback, and resolves names with a name server that knows only the test's hosts.
package acmetest

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// Options configures Pebble.
type Options struct {
	// Hosts has the loopback address of each name. If it is nil, Pebble accepts every challenge without connecting.
	Hosts             map[string]net.IP
	HTTPPort, TLSPort int           // the ports to which Pebble sends challenges
	Lifetime          time.Duration // of certificates; default five years
}

// Pebble is a running server. It stops when the test ends.
type Pebble struct {
	Directory   string         // URL
	CAFile      string         // verifies the connection to Directory
	ServerRoots *x509.CertPool // the content of CAFile
	Roots       *x509.CertPool // verifies the certificates that Pebble issues

	process *os.Process
	logFile string
}

// FreeAddr returns an unused TCP address on host, for a server that cannot report the port that it was given.
func FreeAddr(t testing.TB, host string) string {
	ln, err := net.Listen("tcp", host+":0")
	must(t, err)
	defer ln.Close()
	return ln.Addr().String()
}

// Start starts Pebble and waits until it responds.
func Start(t testing.TB, opts Options) *Pebble {
	needs.Packages(t, "https")
	const host = "127.0.14.1" // no outgoing connection takes the free ports of this address
	dir, cert, addr, management := t.TempDir(), NewCertificate(t, host), FreeAddr(t, host), FreeAddr(t, host)
	p := &Pebble{
		Directory: "https://" + addr + "/dir", CAFile: cert.CAFile, ServerRoots: cert.Roots, Roots: x509.NewCertPool(),
		logFile: filepath.Join(dir, "log"),
	}
	config := filepath.Join(dir, "config.json")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `{"pebble": {"listenAddress": %q, "managementListenAddress": %q,
		"certificate": %q, "privateKey": %q, "httpPort": %d, "tlsPort": %d, "certificateValidityPeriod": %d}}`,
		addr, management, cert.CertFile, cert.KeyFile, opts.HTTPPort, opts.TLSPort, opts.Lifetime/time.Second), 0o600))
	log, err := os.Create(p.logFile)
	must(t, err)
	defer log.Close()
	cmd := exec.Command("pebble", "-config", config, "-dnsserver", startNameServer(t, opts.Hosts))
	cmd.Env = []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"}
	if opts.Hosts == nil {
		cmd.Env = append(cmd.Env, "PEBBLE_VA_ALWAYS_VALID=1")
	}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: run scripts/deps.sh https", err)
	}
	p.process = cmd.Process
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			t.Logf("Pebble's log:\n%s", p.log(t))
		}
	})
	p.Roots.AppendCertsFromPEM(p.awaitGet(t, "https://"+management+"/roots/0"))
	p.awaitGet(t, p.Directory)
	return p
}

func (p *Pebble) awaitGet(t testing.TB, url string) []byte {
	client := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: p.ServerRoots}, DisableKeepAlives: true,
	}}
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if resp, err := client.Get(url); err == nil {
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			must(t, err)
			return body
		}
	}
	t.Fatalf("Pebble does not respond at %s", url)
	return nil
}

// startNameServer returns the address of a name server with an A record for each host.
func startNameServer(t testing.TB, hosts map[string]net.IP) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply, q := new(dns.Msg).SetReply(query), query.Question[0]
		if ip, ok := hosts[strings.TrimSuffix(q.Name, ".")]; ok && q.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: ip}}
		}
		_ = w.WriteMsg(reply)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.ActivateAndServe() }) // it returns an error when conn is closed
	t.Cleanup(func() { _ = conn.Close(); serving.Wait() })
	return conn.LocalAddr().String()
}

// Pause makes requests wait until Resume.
func (p *Pebble) Pause(t testing.TB) { must(t, p.process.Signal(syscall.SIGSTOP)) }

// Resume ends a Pause.
func (p *Pebble) Resume(t testing.TB) { must(t, p.process.Signal(syscall.SIGCONT)) }

// Issued returns the number of certificates that Pebble has issued.
func (p *Pebble) Issued(t testing.TB) int {
	return strings.Count(p.log(t), "Issued certificate serial")
}

func (p *Pebble) log(t testing.TB) string {
	text, err := os.ReadFile(p.logFile)
	must(t, err)
	return string(text)
}
