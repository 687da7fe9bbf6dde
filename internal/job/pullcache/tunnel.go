package pullcache

// This file ends the TLS connections that the engine opens with CONNECT.

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// authority issues a certificate for any host.
type authority struct {
	cert    *x509.Certificate
	key     *ecdsa.PrivateKey
	hostKey *ecdsa.PrivateKey
}

func newAuthority() (*authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	hostKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}

	now := time.Now()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "narwhal pull cache"},
		NotBefore: now.AddDate(0, 0, -1), NotAfter: now.AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &authority{cert: cert, key: key, hostKey: hostKey}, err
}

func (a *authority) pem() []byte { return []byte(tlstrust.Encode(a.cert.Raw)) }

func (a *authority) issue(hostname string) (tls.Certificate, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"narwhal"}},
		NotBefore: a.cert.NotBefore, NotAfter: a.cert.NotAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if ip := net.ParseIP(hostname); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{hostname}
	}

	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, a.hostKey.Public(), a.key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: a.hostKey}, err
}

// serveTunnel serves the requests in a tunnel until it is closed. They all go to the host that CONNECT names.
func (p *Proxy) serveTunnel(w http.ResponseWriter, r *http.Request) {
	hostname, _, err := net.SplitHostPort(r.URL.Host)
	if err != nil || hostname == "" {
		http.Error(w, "CONNECT needs HOST:PORT", http.StatusBadRequest)
		return
	}
	cert, err := p.authority.issue(hostname)
	if err != nil {
		http.Error(w, "invalid host name: "+err.Error(), http.StatusBadRequest)
		return
	}

	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n"); err != nil {
		return
	}

	host := strings.TrimSuffix(r.URL.Host, ":443")
	tunnel := newTunnel(conn)
	server := &http.Server{
		ReadHeaderTimeout: time.Minute, IdleTimeout: 5 * time.Minute, ErrorLog: log.New(io.Discard, "", 0),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.route(w, withTarget(r, "https", host)) }),
	}
	config := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12}
	_ = server.Serve(tls.NewListener(tunnel, config)) // it returns when the connection is closed
}

// tunnel is a connection, and a listener that accepts only that connection.
type tunnel struct {
	net.Conn
	pending chan net.Conn
	end     func()
}

func newTunnel(conn net.Conn) *tunnel {
	t := &tunnel{Conn: conn, pending: make(chan net.Conn, 1)}
	t.end = sync.OnceFunc(func() { close(t.pending) })
	t.pending <- t
	return t
}

func (t *tunnel) Accept() (net.Conn, error) {
	if conn, ok := <-t.pending; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (t *tunnel) Addr() net.Addr { return t.LocalAddr() }

func (t *tunnel) Close() error {
	defer t.end()
	return t.Conn.Close()
}
