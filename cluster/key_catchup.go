package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// ErrKeysRotated is returned by Run when the cluster's keys were rotated while this node was offline.
var ErrKeysRotated = errors.New("the cluster's keys were rotated without this node")

const (
	keyCheckInterval = 2 * time.Second
	retirementPrefix = "retired "
	maxRetirements   = 32 // sent in a TLS handshake
)

// newRetirement returns a certificate in which a CA declares that it has been replaced. Nodes append these
// certificates to their chain for peers without a valid certificate. A node that missed a rotation can verify the
// declaration with the CA that it still has.
func newRetirement(k KeySet) ([]byte, error) {
	ca, err := x509.ParseCertificate(k.CACert)
	if err != nil {
		return nil, fmt.Errorf("parse CA: %w", err)
	}
	key, err := x509.ParseECPrivateKey(k.CAKey)
	if err != nil {
		return nil, fmt.Errorf("parse CA key: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: newSerial(), Subject: pkix.Name{CommonName: retirementPrefix + k.Fingerprint()},
		NotBefore: certNotBefore, NotAfter: certNotAfter,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("retire CA: %w", err)
	}
	return der, nil
}

func retires(cert *x509.Certificate, fingerprint string) bool {
	return cert.Subject.CommonName == retirementPrefix+fingerprint
}

func hasRetirement(retirements [][]byte, fingerprint string) bool {
	return slices.ContainsFunc(retirements, func(der []byte) bool {
		cert, err := x509.ParseCertificate(der)
		return err == nil && retires(cert, fingerprint)
	})
}

// watchKeys detects a key rotation that went on while this node was offline. If the node had stored the new keys, it
// activates them. Otherwise watchKeys returns ErrKeysRotated.
func (c *Cluster) watchKeys(ctx context.Context) error {
	for {
		if _, _, hasLeader := c.Leader(); !hasLeader {
			for _, addr := range c.gossip.rejoinAddresses(ctx) {
				if err := c.checkKeysOf(ctx, addr); err != nil {
					return err
				}
			}
		}
		if !backoff.Sleep(ctx, keyCheckInterval) {
			return nil
		}
	}
}

// checkKeysOf compares this node's keys with those of the node at addr. It ignores a node that is unreachable.
func (c *Cluster) checkKeysOf(ctx context.Context, addr string) error {
	chain := fetchChain(ctx, c.cfg.Network, addr)
	id := c.Identity()
	ca, err := x509.ParseCertificate(id.CACert)
	if err != nil {
		return fmt.Errorf("parse CA: %w", err)
	}
	if !slices.ContainsFunc(chain, func(cert *x509.Certificate) bool {
		return retires(cert, fingerprintOf(id.CACert)) && cert.CheckSignatureFrom(ca) == nil
	}) {
		return nil
	}
	if next := id.NextKeys; next != nil && len(chain) > 1 && bytes.Equal(chain[1].Raw, next.CACert) {
		c.log.Info("the cluster uses its new keys; activating them", "fingerprint", next.Fingerprint())
		return c.changeKeys(func(id *Identity) error { return id.activateKeys(next.Fingerprint()) })
	}
	return fmt.Errorf("%w; copy the file join-token from the data directory of a running node, and start this node with "+
		"--join %s --token-file FILE; it keeps its identity and files", ErrKeysRotated, addr)
}

// fetchChain returns the unverified certificate chain of the node at addr, or nil if the node does not respond.
func fetchChain(ctx context.Context, network Network, addr string) []*x509.Certificate {
	ctx, cancel := context.WithTimeout(ctx, 2*statsTimeout)
	defer cancel()
	raw, err := network.Dial(ctx, addr)
	if err != nil {
		return nil
	}
	defer func() { _ = raw.Close() }()
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{alpnChain},
		InsecureSkipVerify: true, // nothing is sent, and the caller verifies the chain
	})
	if conn.HandshakeContext(ctx) != nil {
		return nil
	}
	return conn.ConnectionState().PeerCertificates
}

// needsRejoin reports whether the configured join token belongs to keys that the node does not know. Open has checked
// that the token is for this cluster.
func (c *Cluster) needsRejoin(id Identity) bool {
	t, err := parseToken(c.cfg.Token)
	return err == nil && !id.knowsCA(t.fingerprint())
}

// rejoin gets the cluster's current keys with the join token. The node keeps its ID, its Raft log and its files.
func (c *Cluster) rejoin(ctx context.Context, id Identity) error {
	cfg := c.cfg
	cfg.Join = slices.Concat(cfg.Join, slices.Sorted(maps.Values(c.members.knownAddresses())))
	if len(cfg.Join) == 0 {
		return fmt.Errorf("%w; add --join with the address of a running node", ErrKeysRotated)
	}
	j, err := newJoiner(cfg, portOf(c.mux.ln.Addr()), c.log)
	if err != nil {
		return err
	}
	j.id.NodeID, j.rejoins = id.NodeID, id.ClusterID
	if _, err := j.run(ctx); err != nil {
		return err
	}
	id.rememberCAs()
	if err := id.setKeys(j.id.CurrentKeys()); err != nil {
		return err
	}
	id.RetiredCAs, id.KeyFence = j.id.RetiredCAs, KeyFence{}
	id.addGatewaySeeds(j.id.GatewaySeeds...)
	c.log.Info("rejoined the cluster with its new keys", "cluster", id.ClusterID, "node", id.NodeID)
	return c.setIdentity(&id)
}
