package tunnel

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/gatewayseed"
)

// CertLifetime is how long a worker's certificate is valid. A worker that has not renewed it by then needs its token
// again.
const CertLifetime = time.Hour

const pinSize = 16 // bytes of the public key's SHA-256

// ErrWrongCluster is returned when a node does not have the gateway key that the worker expects.
var ErrWrongCluster = errors.New("the server does not belong to the cluster that created the worker token")

// Key is a cluster's gateway key. It identifies the cluster to workers, and signs their certificates. It is not the
// cluster's CA, so no node accepts such a certificate on its cluster port.
type Key struct {
	private ed25519.PrivateKey
	cert    func() ([]byte, error) // SelfSigned, computed once
}

// NewKey derives the gateway key from a cluster's API secret. A key rotation therefore replaces it too.
func NewKey(apiSecret []byte) Key { return KeyFromSeed(gatewayseed.Derive(apiSecret)) }

// KeyFromSeed returns the gateway key with the given seed.
func KeyFromSeed(seed gatewayseed.Seed) Key {
	private := ed25519.NewKeyFromSeed(seed)
	return Key{private, sync.OnceValues(func() ([]byte, error) { return SelfSigned(private) })}
}

func (k Key) public() ed25519.PublicKey { return ed25519.PublicKey(k.private[ed25519.SeedSize:]) }

// Pin returns the text by which workers recognize the key.
func (k Key) Pin() string { return pinOf(k.public()) }

func pinOf(key ed25519.PublicKey) string {
	sum := sha256.Sum256(key)
	return encode(sum[:pinSize])
}

// WorkerID returns the ID of the worker that has a key and has joined with a token. No worker can choose another's ID,
// or keep its own with another token.
func WorkerID(key ed25519.PublicKey, tokenID string) fsm.NodeID {
	sum := sha256.Sum256(append([]byte(tokenID), key...))
	return fsm.NodeID("worker_" + hex.EncodeToString(sum[:10]))
}

// Caller is the sender of a request, as its certificate shows it.
type Caller struct {
	Key   ed25519.PublicKey `json:"key"`
	Token string            `json:"token"` // the ID of its fsm.WorkerToken; empty if it has no valid certificate

	Issuer  string    `json:"issuer,omitempty"` // the pin of the key that signed its certificate
	Expires time.Time `json:"expires,omitzero"`

	// FormerToken replaces Token if a retired key has signed the certificate. It only shows that the worker is not new.
	FormerToken string `json:"former_token,omitempty"`
}

// ID returns the worker's ID.
func (c Caller) ID() fsm.NodeID { return WorkerID(c.Key, c.Token) }

// Expired reports whether the worker must renew its certificate. Only the leader may reject a worker for that, because its
// clock has set the time. If that of any node counted, a wrong one would reject even new certificates.
func (c Caller) Expired(now time.Time) bool { return now.After(c.Expires) }

// Issue returns a certificate for a worker, in DER.
func (k Key) Issue(c Caller, now time.Time) ([]byte, error) {
	return k.sign(&x509.Certificate{
		Subject:   pkix.Name{CommonName: string(c.ID()), OrganizationalUnit: []string{c.Token}},
		NotBefore: now, NotAfter: now.Add(CertLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, c.Key)
}

func (k Key) sign(template *x509.Certificate, subject ed25519.PublicKey) ([]byte, error) {
	issuer := &x509.Certificate{Subject: pkix.Name{CommonName: "narwhal gateway"}}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer, subject, k.private)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	return der, nil
}

// Verify returns the worker that a certificate names. ok is false unless k has issued it. The caller must also use
// Caller.Expired.
func (k Key) Verify(cert *x509.Certificate) (c Caller, ok bool) {
	key, isEd25519 := cert.PublicKey.(ed25519.PublicKey)
	units := cert.Subject.OrganizationalUnit
	if !isEd25519 || len(units) != 1 {
		return Caller{}, false
	}
	if !ed25519.Verify(k.public(), cert.RawTBSCertificate, cert.Signature) {
		return Caller{}, false
	}
	return Caller{Key: key, Token: units[0], Issuer: k.Pin(), Expires: cert.NotAfter}, true
}

// SelfSigned returns a certificate that only proves the possession of a key. Nodes present one, and so does a worker
// until it has joined.
func SelfSigned(key ed25519.PrivateKey) ([]byte, error) {
	k := Key{private: key}
	return k.sign(&x509.Certificate{Subject: pkix.Name{CommonName: k.Pin()}}, k.public())
}

// ServerTLS returns the configuration of a node's end of the tunnels. keys returns the current key and the earlier ones.
// The worker names the one that it knows, so it can follow a key rotation. Any client certificate is accepted; the
// caller must use Key.Verify.
func ServerTLS(keys func() []Key) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			all := keys()
			key := all[0] // the worker rejects it with a clear error
			for _, k := range all {
				if k.Pin() == hello.ServerName {
					key = k
				}
			}
			der, err := key.cert()
			return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key.private}, err
		},
	}
}

// ClientTLS returns the configuration of a worker's end of a tunnel. It accepts only the gateway key with the given pin.
func ClientTLS(pin string, key ed25519.PrivateKey, certDER []byte) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: pin, SessionTicketsDisabled: true,
		Certificates:       []tls.Certificate{{Certificate: [][]byte{certDER}, PrivateKey: key}},
		InsecureSkipVerify: true, // VerifyConnection replaces it
		VerifyConnection: func(state tls.ConnectionState) error {
			if got, ok := state.PeerCertificates[0].PublicKey.(ed25519.PublicKey); !ok || pinOf(got) != pin {
				return ErrWrongCluster
			}
			return nil
		},
	}
}
