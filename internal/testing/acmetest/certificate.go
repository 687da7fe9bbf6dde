package acmetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/node/https"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// NewCA returns the certificate and the private key of a new CA, in DER format.
func NewCA(t testing.TB) (cert, key []byte) {
	signer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "test CA"}, NotBefore: time.Unix(1, 0), NotAfter: time.Now().AddDate(10, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	cert, err = x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	must(t, err)
	key, err = x509.MarshalECPrivateKey(signer)
	must(t, err)
	return cert, key
}

// Certificate is a server certificate from a CA of its own, in PEM files.
type Certificate struct {
	CertFile, KeyFile, CAFile string
	Roots                     *x509.CertPool
}

// NewCertificate returns a certificate for the given names and for localhost.
func NewCertificate(t testing.TB, names ...string) Certificate {
	ca, caKey := NewCA(t)
	cert, err := https.Issue(ca, caKey, names, time.Now())
	must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	must(t, err)
	dir := t.TempDir()
	c := Certificate{
		CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem"),
		CAFile: filepath.Join(dir, "ca.pem"), Roots: x509.NewCertPool(),
	}
	must(t, os.WriteFile(c.CertFile, []byte(tlstrust.Encode(cert.Certificate...)), 0o600))
	must(t, os.WriteFile(c.KeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	must(t, os.WriteFile(c.CAFile, []byte(tlstrust.Encode(ca)), 0o600))
	c.Roots.AppendCertsFromPEM([]byte(tlstrust.Encode(ca)))
	return c
}
