package https

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

const (
	certLifetime = 90 * 24 * time.Hour
	renewAfter   = certLifetime / 3
	clockSkew    = 24 * time.Hour // how far a client's clock may be behind
)

// issuer keeps a certificate from the cluster's current CA. The private key exists only in memory.
type issuer struct {
	ca    func() (cert, key []byte)
	names []string
	now   func() time.Time

	mu   sync.Mutex
	cert *tls.Certificate
}

// certificate returns the certificate. It issues a new one if the CA has changed, if the certificate is due for
// renewal, or if the clock was set back.
func (i *issuer) certificate() (*tls.Certificate, error) {
	caCert, caKey := i.ca()
	i.mu.Lock()
	defer i.mu.Unlock()
	now := i.now()
	if c := i.cert; c != nil && bytes.Equal(c.Certificate[1], caCert) {
		if age := now.Sub(c.Leaf.NotBefore); age >= 0 && age < clockSkew+renewAfter {
			return c, nil
		}
	}
	cert, err := Issue(caCert, caKey, i.names, now)
	if err != nil {
		return nil, fmt.Errorf("issue the HTTPS certificate: %w", err)
	}
	i.cert = cert
	return cert, nil
}

// Issue returns a server certificate for the valid ones among names and for the loopback interface. The chain includes
// the CA, so that a client can pin it by its fingerprint.
//
// The certificate has no URI. Nodes identify each other by a narwhal:// URI, so they reject it.
func Issue(caCert, caKey []byte, names []string, now time.Time) (*tls.Certificate, error) {
	ca, err := x509.ParseCertificate(caCert)
	if err != nil {
		return nil, err
	}
	signer, err := x509.ParseECPrivateKey(caKey)
	if err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "narwhal API"}, NotBefore: now.Add(-clockSkew), NotAfter: now.Add(certLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	addNames(template, slices.Concat(names, []string{"localhost", "127.0.0.1", "::1", tlstrust.NodeName}))
	der, err := x509.CreateCertificate(rand.Reader, template, ca, key.Public(), signer)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der, caCert}, PrivateKey: key, Leaf: leaf}, err
}

func addNames(cert *x509.Certificate, names []string) {
	seen := make(map[string]bool)
	for _, name := range names {
		name = strings.TrimSuffix(strings.ToLower(name), ".")
		if seen[name] || CheckName(name) != nil {
			continue
		}
		seen[name] = true
		if ip, err := netip.ParseAddr(name); err != nil {
			cert.DNSNames = append(cert.DNSNames, name)
		} else if !ip.IsUnspecified() {
			cert.IPAddresses = append(cert.IPAddresses, ip.AsSlice())
		}
	}
}
