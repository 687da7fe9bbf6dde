package cluster

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/codepr/narwhal/internal/lib/bootstraptoken"
)

// IsMember reports whether the data directory belongs to a node that has joined a cluster and has not left it. It
// returns ErrLocked if the node is running, and ErrDamaged if the directory is corrupt.
func IsMember(dir string) (bool, error) {
	lock, err := lockDir(dir)
	if err != nil {
		return false, err
	}
	defer func() { _ = lock.Close() }()
	if err := finishRestore(dir); err != nil {
		return false, err
	}
	id, err := loadIdentity(dir)
	return id != nil && !id.Left, err
}

// HostVerifier checks whether hosts belong to the cluster of a join token. It sends no part of the token.
type HostVerifier struct {
	joiner  joiner
	network Network
	secret  []byte // of a bootstrap token; joiner is then unused
}

// NewHostVerifier returns a verifier for a join token, or ErrToken.
func NewHostVerifier(joinToken string) (*HostVerifier, error) {
	if secret := bootstraptoken.Secret(joinToken); secret != nil {
		return &HostVerifier{secret: secret, network: sockets{}}, nil
	}

	t, err := parseToken(joinToken)
	if err != nil {
		return nil, err
	}
	return &HostVerifier{joiner: joiner{token: t}, network: sockets{}}, nil
}

// Verify returns nil if the node at addr has a certificate from the CA that the token names. It returns
// ErrWrongCluster for a node of another cluster, and ErrTokenRefused if the node claims that a key rotation has
// replaced the token.
func (v *HostVerifier) Verify(ctx context.Context, addr string) error {
	if v.secret != nil {
		status, err := fetchBootstrapStatus(ctx, v.network, addr, v.secret)
		if err == nil && !status.isMember() {
			return errors.New("the node has no cluster yet")
		}
		return err
	}

	chain := fetchChain(ctx, v.network, addr)
	if len(chain) == 0 {
		return errors.New("no TLS handshake; check that the port is open for TCP")
	}
	return v.joiner.verify(tls.ConnectionState{PeerCertificates: chain})
}
