package cluster

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"

	"github.com/fxamacker/cbor/v2"
)

// bootstrapStatus is a node's response to a node that has a bootstrap token. It contains no secrets.
type bootstrapStatus struct {
	// Set by a member.
	CACert   []byte `cbor:"1,keyasint,omitempty"`
	HasPeers bool   `cbor:"2,keyasint,omitempty"`

	// Set by a node without a cluster.
	Process string `cbor:"3,keyasint,omitempty"` // random; differs for each start
	CanVote bool   `cbor:"4,keyasint,omitempty"`
	// Waiting has the Process of each join host, sorted by host, if all responded to the last poll and none was a member.
	Waiting []string `cbor:"5,keyasint,omitempty"`
}

func (s bootstrapStatus) isMember() bool { return len(s.CACert) > 0 }

// signedStatus is an encoded bootstrapStatus with the proof that its sender has the join secret.
type signedStatus struct {
	Status []byte `cbor:"1,keyasint"`
	MAC    []byte `cbor:"2,keyasint"`
}

// statusMAC covers the TLS session too, so that a status cannot be replayed on another connection.
func statusMAC(conn *tls.Conn, secret, status []byte) ([]byte, error) {
	state := conn.ConnectionState()
	session, err := state.ExportKeyingMaterial("EXPORTER-"+alpnBootstrap, nil, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("identify the TLS session: %w", err)
	}

	mac := hmac.New(sha256.New, secret)
	mac.Write(session)
	mac.Write(status)
	return mac.Sum(nil), nil
}

func sendBootstrapStatus(conn *tls.Conn, secret []byte, status bootstrapStatus) error {
	body, err := cbor.Marshal(status)
	if err != nil {
		return err
	}

	mac, err := statusMAC(conn, secret, body)
	if err != nil {
		return err
	}
	return writeMessage(conn, signedStatus{Status: body, MAC: mac})
}

// serveBootstrapStatus tells nodes with a bootstrap token that the cluster exists.
func (c *Cluster) serveBootstrapStatus(ctx context.Context) error {
	return serve(ctx, c.mux.listen(alpnBootstrap, nil), func(conn net.Conn) {
		id := c.Identity()
		status := bootstrapStatus{CACert: id.CACert, HasPeers: c.KnowsPeers()}
		_ = sendBootstrapStatus(conn.(*Conn).Conn, id.JoinSecret, status) // the client retries
	})
}

// fetchBootstrapStatus returns the verified status of a host. It returns ErrTokenRefused if the host has another secret.
func fetchBootstrapStatus(ctx context.Context, network Network, host string, secret []byte) (bootstrapStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()

	raw, err := network.Dial(ctx, host)
	if err != nil {
		return bootstrapStatus{}, err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()

	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{alpnBootstrap},
		InsecureSkipVerify: true, // nothing is sent, and the MAC authenticates the response
	})
	var signed signedStatus
	if err := readBounded(conn, &signed, maxRequest); err != nil {
		return bootstrapStatus{}, err
	}

	want, err := statusMAC(conn, secret, signed.Status)
	if err != nil {
		return bootstrapStatus{}, err
	}
	if !hmac.Equal(signed.MAC, want) {
		return bootstrapStatus{}, fmt.Errorf("%w: the host has another one; give all nodes the same token, and after a "+
			"key rotation use the file join-token of a running node", ErrTokenRefused)
	}

	var status bootstrapStatus
	err = cbor.Unmarshal(signed.Status, &status)
	return status, err
}
