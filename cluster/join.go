package cluster

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/gatewayseed"
)

// joinRequest is sent by a joining node after it has verified the cluster's CA.
type joinRequest struct {
	Secret  []byte `cbor:"1,keyasint"`
	NodeID  string `cbor:"2,keyasint"`
	Request []byte `cbor:"3,keyasint"` // certificate request, DER
	versionInfo
}

// versionInfo is the version information that both sides of a join exchange.
type versionInfo struct {
	Protocol uint32 `cbor:"11,keyasint,omitempty"`
	Oldest   uint32 `cbor:"12,keyasint,omitempty"`
	Version  string `cbor:"13,keyasint,omitempty"`
	Name     string `cbor:"14,keyasint,omitempty"`
}

func versionInfoOf(info NodeInfo) versionInfo {
	return versionInfo{info.Protocol, info.Oldest, display.Truncate(info.Version, 32), display.Truncate(info.Name, 63)}
}

func (i versionInfo) nodeInfo() NodeInfo {
	return NodeInfo{Protocol: i.Protocol, Oldest: i.Oldest, Version: i.Version, Name: i.Name}
}

// joinResponse carries the cluster's credentials, or the reason for a rejection.
type joinResponse struct {
	Refused    string   `cbor:"1,keyasint,omitempty"`
	ClusterID  string   `cbor:"2,keyasint,omitempty"`
	Generation uint64   `cbor:"3,keyasint,omitempty"`
	CACert     []byte   `cbor:"4,keyasint,omitempty"`
	CAKey      []byte   `cbor:"5,keyasint,omitempty"`
	Cert       []byte   `cbor:"6,keyasint,omitempty"`
	GossipKey  []byte   `cbor:"7,keyasint,omitempty"`
	APISecret  []byte   `cbor:"8,keyasint,omitempty"`
	Peers      []string `cbor:"9,keyasint,omitempty"`
	RetiredCAs [][]byte `cbor:"20,keyasint,omitempty"`
	// ConfiguredAddr is the host's advertised address, if its operator chose it. Releases up to b1312b20 do not send it.
	ConfiguredAddr string `cbor:"21,keyasint,omitempty"`
	versionInfo

	GatewaySeeds []gatewayseed.Seed `cbor:"30,keyasint,omitempty"`
}

const (
	refusedToken     = "token" // wire codes; do not reword
	refusedRateLimit = "often"
	refusedProtocol  = "protocol"
	refusedRotating  = "rotating"
)

// joiner sends join requests to the configured hosts in turn until one succeeds.
type joiner struct {
	cfg   Config
	log   *slog.Logger
	port  string // this node's port, to detect a request to itself
	token token
	id    *Identity // completed by a successful join
	key   *ecdsa.PrivateKey

	rejoins string // the cluster ID, if the node is a member that missed a key rotation
	// checkAddresses, if not nil, is called after a host has accepted the request. An error discards the response.
	checkAddresses func(ctx context.Context, conn *tls.Conn, configuredAddr string) error
}

func newJoiner(cfg Config, port string, log *slog.Logger) (*joiner, error) {
	token, err := parseToken(cfg.Token)
	if err != nil {
		return nil, err
	}
	key, keyDER, err := newKey()
	if err != nil {
		return nil, err
	}
	return &joiner{cfg: cfg, log: log, port: port, token: token, key: key, id: &Identity{NodeID: newNodeID(), Key: keyDER}}, nil
}

// run joins and returns the peer addresses from the response. It retries until ctx is done, except after a permanent
// error: a rejected token, the wrong cluster, an incompatible version, a loopback address that the other side cannot
// reach, or no host other than this node.
func (j *joiner) run(ctx context.Context) ([]string, error) {
	retry := backoff.Exponential{First: 100 * time.Millisecond, Max: 5 * time.Second}
	var lastWarning time.Time
	for {
		var lastErr error
		others := len(j.cfg.Join)
		for _, host := range j.cfg.Join {
			peers, err := j.request(ctx, host)
			if err == nil {
				return peers, nil
			}
			if errors.Is(err, ErrJoinSelf) {
				others--
			}
			if errors.Is(err, ErrJoinSelf) && others > 0 {
				continue // all hosts may be given the same join list
			}
			if errors.Is(err, ErrTokenRefused) || errors.Is(err, ErrWrongCluster) || errors.Is(err, ErrJoinSelf) ||
				errors.Is(err, ErrProtocol) || errors.Is(err, errLoopback) {
				return nil, fmt.Errorf("join %s: %w", host, err)
			}
			lastErr = fmt.Errorf("%s: %w", host, err)
		}
		if time.Since(lastWarning) >= 10*time.Second {
			lastWarning = time.Now()
			j.log.Warn("cannot join the cluster yet; retrying", "join", strings.Join(j.cfg.Join, ","), "error", lastErr)
			saveJoinError(j.cfg.DataDir, lastErr)
		}
		if !retry.Wait(ctx) {
			return nil, fmt.Errorf("join %s: %w", strings.Join(j.cfg.Join, ","), ctx.Err())
		}
	}
}

func (j *joiner) request(ctx context.Context, host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*handshakeTimeout)
	defer cancel()
	raw, err := j.cfg.Network.Dial(ctx, host)
	if err != nil {
		return nil, err
	}
	defer raw.Close()
	if hostOf(raw.LocalAddr()) == hostOf(raw.RemoteAddr()) && portOf(raw.RemoteAddr()) == j.port {
		return nil, ErrJoinSelf
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	defer stop()
	conn := tls.Client(raw, &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{alpnJoin},
		InsecureSkipVerify: true, // VerifyConnection checks the CA against the token's digest
		VerifyConnection:   j.verify,
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("handshake: %w", err)
	}
	request, err := newRequest(j.id.NodeID, j.key)
	if err != nil {
		return nil, err
	}
	if err := writeMessage(conn, joinRequest{Secret: j.token.secret, NodeID: j.id.NodeID, Request: request,
		versionInfo: versionInfoOf(j.cfg.Offer)}); err != nil {
		return nil, err
	}
	var response joinResponse
	if err := readMessage(conn, &response); err != nil {
		return nil, err
	}
	if err := j.handleResponse(response); err != nil || j.checkAddresses == nil {
		return response.Peers, err
	}
	return response.Peers, j.checkAddresses(ctx, conn, response.ConfiguredAddr)
}

// verify authenticates the host before the secret is sent. The host's certificate must be signed by the CA that the
// token names.
func (j *joiner) verify(state tls.ConnectionState) error {
	leaf := state.PeerCertificates[0]
	clusterID, nodeID := certNames(leaf)
	if nodeID == "" { // the CA also signs certificates for the HTTPS API
		return errors.New("the host's certificate is not that of a node; check that --join names the cluster port")
	}
	if j.rejoins != "" && clusterID != j.rejoins {
		return errors.New("the host belongs to another cluster") // not final: it may have taken over a peer's address
	}
	for _, ca := range state.PeerCertificates[1:] {
		if retires(ca, j.token.fingerprint()) {
			return fmt.Errorf("%w: a key rotation has replaced it; use the file join-token in the data directory of a "+
				"running node", ErrTokenRefused)
		}
		if caDigest(ca.Raw) != j.token.digest {
			continue
		}
		roots := x509.NewCertPool()
		roots.AddCert(ca)
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots,
			KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}); err != nil {
			return fmt.Errorf("verify host certificate: %w", err)
		}
		return nil
	}
	if j.token.cluster != "" && j.token.cluster == clusterTag(clusterID) {
		return errors.New("the host does not use the token's keys; it may have missed a key rotation")
	}
	return fmt.Errorf("%w: the host belongs to cluster %s but the token is for another", ErrWrongCluster,
		orDefault(clusterID, "(none)"))
}

func (j *joiner) handleResponse(resp joinResponse) error {
	if err := j.cfg.Offer.checkCompatible(resp.nodeInfo()); err != nil && resp.Refused == "" {
		return err // an older host accepts the join without checking the protocol
	}
	switch resp.Refused {
	case "":
	case refusedToken:
		return ErrTokenRefused
	case refusedProtocol:
		if err := j.cfg.Offer.checkCompatible(resp.nodeInfo()); err != nil {
			return err
		}
		return fmt.Errorf("%w: rejected by the host (narwhal %s)", ErrProtocol, resp.Version)
	case refusedRotating:
		return errors.New("the cluster is rotating its keys")
	case refusedRateLimit:
		return errors.New("the host is rate-limiting join requests after too many wrong tokens")
	default:
		return fmt.Errorf("the host rejected the request: %s", resp.Refused)
	}
	if caDigest(resp.CACert) != j.token.digest || resp.ClusterID == "" || len(resp.GossipKey) != 32 || len(resp.Cert) == 0 {
		return errors.New("the host's response is incomplete")
	}
	j.id.ClusterID, j.id.Generation = resp.ClusterID, resp.Generation
	j.id.CACert, j.id.CAKey, j.id.Cert = resp.CACert, resp.CAKey, resp.Cert
	j.id.GossipKey, j.id.APISecret, j.id.JoinSecret = resp.GossipKey, resp.APISecret, j.token.secret
	j.id.RetiredCAs = resp.RetiredCAs
	j.id.addGatewaySeeds(resp.GatewaySeeds...)
	return nil
}

func portOf(a net.Addr) string {
	_, port, _ := net.SplitHostPort(a.String())
	return port
}
