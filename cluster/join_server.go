package cluster

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/ratelimit"
)

const (
	maxWrongTokens   = 5 // per IP address and wrongTokenPeriod
	wrongTokenPeriod = time.Minute
	maxTrackedAddrs  = 4096 // IP addresses in the wrong-token limiter
	maxPeers         = 64   // addresses sent to a joining node; it learns the rest by gossip
)

// serveJoins handles join requests until the listener is closed.
func (c *Cluster) serveJoins(ctx context.Context) error {
	// The limit only keeps the log short, since the secret has 128 bits. A flood of addresses therefore must not lock
	// out a legitimate node.
	wrongTokens := ratelimit.New(ratelimit.Config{
		Events: maxWrongTokens, Period: wrongTokenPeriod, MaxKeys: maxTrackedAddrs, AllowOverflow: true, Now: time.Now,
	})
	return serve(ctx, c.joinListener, func(conn net.Conn) {
		ip := hostOf(conn.RemoteAddr())
		if wrongTokens.Delay(ip) > 0 {
			_ = writeMessage(conn, joinResponse{Refused: refusedRateLimit})
			return
		}
		response, err := c.handleJoin(conn)
		if errors.Is(err, ErrTokenRefused) {
			wrongTokens.Take(ip)
			response = joinResponse{Refused: refusedToken}
		} else if errors.Is(err, ErrProtocol) {
			c.log.Warn("join rejected: incompatible version", "from", ip, "error", err)
			response = joinResponse{Refused: refusedProtocol, versionInfo: versionInfoOf(c.cfg.Offer)}
		} else if err != nil {
			c.log.Warn("join request failed", "from", ip, "error", err)
			return
		}
		if err := writeMessage(conn, response); err != nil {
			c.log.Warn("cannot send the join response", "from", ip, "error", err)
		}
	})
}

func (c *Cluster) handleJoin(conn net.Conn) (joinResponse, error) {
	var request joinRequest
	if err := readBounded(conn, &request, maxRequest); err != nil {
		return joinResponse{}, err
	}
	id := c.Identity()
	if subtle.ConstantTimeCompare(request.Secret, id.JoinSecret) != 1 {
		c.log.Warn("join rejected: wrong token", "from", conn.RemoteAddr().String(), "node", request.NodeID)
		return joinResponse{}, ErrTokenRefused
	}
	if id.rotating() { // the node would get only one of the two sets of keys
		return joinResponse{Refused: refusedRotating}, nil
	}
	if !validNodeID(request.NodeID) {
		return joinResponse{}, fmt.Errorf("invalid node ID %q", request.NodeID)
	}
	if err := c.cfg.Offer.checkCompatible(request.nodeInfo()); err != nil {
		return joinResponse{}, err
	}
	cert, err := signRequest(&id, request.NodeID, request.Request)
	if err != nil {
		return joinResponse{}, err
	}
	peers := c.members.addresses()
	c.log.Info("node joined", "node", request.NodeID, "from", conn.RemoteAddr().String())
	response := joinResponse{
		ClusterID: id.ClusterID, Generation: id.Generation, CACert: id.CACert, CAKey: id.CAKey, Cert: cert,
		GossipKey: id.GossipKey, APISecret: id.APISecret, Peers: peers[:min(len(peers), maxPeers)],
		RetiredCAs: id.RetiredCAs, GatewaySeeds: id.GatewaySeeds, versionInfo: versionInfoOf(c.cfg.Offer),
	}
	if c.addressConfigured() {
		response.ConfiguredAddr = c.addr
	}
	return response, nil
}

func validNodeID(id string) bool {
	if len(id) != 16 {
		return false
	}
	for _, r := range id {
		if (r < '0' || r > '9') && (r < 'a' || r > 'f') {
			return false
		}
	}
	return true
}

// serve handles each connection of l in its own goroutine, with a deadline of handshakeTimeout. It returns when l is
// closed and all handlers have returned.
func serve(ctx context.Context, l *protoListener, handle func(net.Conn)) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	stop := context.AfterFunc(ctx, func() { _ = l.Close() })
	defer stop()
	for {
		conn, err := l.Accept()
		if err != nil {
			return nil // Accept fails only when l is closed
		}
		wg.Go(func() {
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
			handle(conn)
		})
	}
}
