package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/codepr/narwhal/fsm"
)

// tlsConn is the required type of every connection: a mutual TLS connection, before or after its handshake.
type tlsConn interface {
	net.Conn
	Handshake() error
	ConnectionState() tls.ConnectionState
}

var errNotTLS = errors.New("connection is not TLS")

// passthroughCreds are gRPC credentials for connections that already use TLS. They add no layer and only expose the
// peer's identity. A client leaves peer nil, because its dialer has already verified the server.
type passthroughCreds struct{ peer func(net.Conn) string }

// peerAuthInfo holds the authenticated identity of a connection's peer.
type peerAuthInfo struct {
	credentials.TLSInfo
	peer fsm.NodeID
}

func (c passthroughCreds) ClientHandshake(_ context.Context, _ string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return c.handshake(raw)
}

func (c passthroughCreds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return c.handshake(raw)
}

// handshake runs under the deadline that gRPC or dialOnce has set on raw.
func (c passthroughCreds) handshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, ok := raw.(tlsConn)
	if !ok {
		return nil, nil, errNotTLS
	}
	if err := conn.Handshake(); err != nil {
		return nil, nil, fmt.Errorf("TLS handshake with %s: %w", raw.RemoteAddr(), err)
	}
	info := peerAuthInfo{TLSInfo: credentials.TLSInfo{
		State:          conn.ConnectionState(),
		CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
	}}
	if c.peer != nil {
		info.peer = fsm.NodeID(c.peer(conn))
	}
	return conn, info, nil
}

func (passthroughCreds) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

func (c passthroughCreds) Clone() credentials.TransportCredentials { return c }

func (passthroughCreds) OverrideServerName(string) error { return nil }
