package cluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Certificates never expire, and are valid even on a host whose clock is at 1970. They only identify a node; Raft
// and gossip decide whether it is a member. RFC 5280 uses the year 9999 for "no expiry".
var (
	certNotBefore = time.Date(1970, 1, 1, 0, 0, 1, 0, time.UTC)
	certNotAfter  = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

// uriScheme is the scheme of the URI in a node's certificate:
// narwhal://CLUSTER/NODE.
const uriScheme = "narwhal"

func nodeURI(clusterID, nodeID string) *url.URL {
	return &url.URL{Scheme: uriScheme, Host: clusterID, Path: "/" + nodeID}
}

// certNames returns the cluster ID and node ID in a certificate. It does not verify them.
func certNames(cert *x509.Certificate) (clusterID, nodeID string) {
	for _, u := range cert.URIs {
		if u.Scheme == uriScheme {
			return u.Host, strings.TrimPrefix(u.Path, "/")
		}
	}
	return "", ""
}

func newKey() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate key: %w", err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("marshal key: %w", err)
	}
	return key, der, nil
}

func newCA(clusterID string) (certDER, keyDER []byte, err error) {
	key, keyDER, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		SerialNumber:          newSerial(),
		Subject:               pkix.Name{CommonName: "narwhal cluster " + clusterID},
		NotBefore:             certNotBefore,
		NotAfter:              certNotAfter,
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	certDER, err = x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, nil, fmt.Errorf("create CA: %w", err)
	}
	return certDER, keyDER, nil
}

// newRequest creates the certificate request of a joining node. The private key never leaves that node.
func newRequest(nodeID string, key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: nodeID}}, key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	return der, nil
}

// signRequest issues a certificate for nodeID and the key that signed the request.
func signRequest(id *Identity, nodeID string, requestDER []byte) ([]byte, error) {
	request, err := x509.ParseCertificateRequest(requestDER)
	if err != nil {
		return nil, fmt.Errorf("parse certificate request: %w", err)
	}
	if err := request.CheckSignature(); err != nil {
		return nil, fmt.Errorf("check certificate request: %w", err)
	}
	ca, err := x509.ParseCertificate(id.CACert)
	if err != nil {
		return nil, fmt.Errorf("parse CA: %w", err)
	}
	caKey, err := x509.ParseECPrivateKey(id.CAKey)
	if err != nil {
		return nil, fmt.Errorf("parse CA key: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: newSerial(),
		Subject:      pkix.Name{CommonName: nodeID},
		URIs:         []*url.URL{nodeURI(id.ClusterID, nodeID)},
		NotBefore:    certNotBefore,
		NotAfter:     certNotAfter,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca, request.PublicKey, caKey)
	if err != nil {
		return nil, fmt.Errorf("sign certificate of %s: %w", nodeID, err)
	}
	return der, nil
}

func newSerial() *big.Int { return new(big.Int).SetBytes(randomBytes(16)) }

// credentials holds a node's certificate and the CA that verifies its peers.
type credentials struct {
	clusterID   string
	roots       *x509.CertPool
	cert        tls.Certificate
	retirements [][]byte // see newRetirement
}

func newCredentials(id *Identity) (*credentials, error) {
	roots := x509.NewCertPool()
	for _, keys := range id.AcceptedKeys() {
		ca, err := x509.ParseCertificate(keys.CACert)
		if err != nil {
			return nil, fmt.Errorf("parse CA: %w", err)
		}
		roots.AddCert(ca)
	}
	key, err := x509.ParseECPrivateKey(id.Key)
	if err != nil {
		return nil, fmt.Errorf("parse node key: %w", err)
	}
	// The chain includes the CA, because a joining node knows only its digest.
	return &credentials{clusterID: id.ClusterID, roots: roots, retirements: id.RetiredCAs[:min(len(id.RetiredCAs), maxRetirements)],
		cert: tls.Certificate{Certificate: [][]byte{id.Cert, id.CACert}, PrivateKey: key}}, nil
}

// verify returns the only peer check, for both client and server. The certificate must be signed by this cluster's
// CA and, if wantNode is set, must name that node. The standard verification is disabled because its error cannot
// name the two clusters. Session tickets are disabled, so this check runs on every connection.
func (c *credentials) verify(wantNode string) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return errors.New("the peer sent no certificate")
		}
		leaf := state.PeerCertificates[0]
		clusterID, nodeID := certNames(leaf)
		_, err := leaf.Verify(x509.VerifyOptions{Roots: c.roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
		switch {
		case err != nil && clusterID != "" && clusterID != c.clusterID:
			return wrongClusterError(c.clusterID, clusterID)
		case err != nil:
			return fmt.Errorf("verify peer certificate: %w", err)
		case clusterID != c.clusterID || nodeID == "":
			return wrongClusterError(c.clusterID, clusterID)
		case wantNode != "" && nodeID != wantNode:
			return fmt.Errorf("connected to node %s instead of %s", nodeID, wantNode)
		}
		return nil
	}
}

// client returns the TLS configuration for connecting to wantNode, or to any member if wantNode is empty.
func (c *credentials) client(alpn, wantNode string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{c.cert},
		NextProtos:             []string{alpn},
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true, // VerifyConnection replaces it; see verify
		VerifyConnection:       c.verify(wantNode),
	}
}

// server returns the TLS configuration for accepting members that request one of the protocols.
func (c *credentials) server(alpns []string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{c.cert},
		NextProtos:             alpns,
		SessionTicketsDisabled: true,
		ClientAuth:             tls.RequireAnyClientCert, // verified by VerifyConnection; see verify
		VerifyConnection:       c.verify(""),
	}
}

// joinServer returns the TLS configuration for accepting nodes that have no valid certificate.
func (c *credentials) joinServer() *tls.Config {
	cert := c.cert
	cert.Certificate = slices.Concat(cert.Certificate, c.retirements)
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{cert},
		NextProtos:             anonymousProtocols,
		SessionTicketsDisabled: true,
	}
}

func wrongClusterError(ours, theirs string) error {
	return fmt.Errorf("%w: the peer belongs to cluster %s, this node to %s", ErrWrongCluster, orDefault(theirs, "(none)"), ours)
}
