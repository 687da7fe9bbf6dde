package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/codepr/narwhal/internal/lib/gatewayseed"
)

// KeyStep is one step of a key rotation on one node. Every step is idempotent, and durable once it has returned.
type KeyStep string

// The steps, in order.
const (
	StoreKeys    KeyStep = "store"    // accept the new keys in addition to the current ones
	ActivateKeys KeyStep = "activate" // use the new keys, and still accept the old ones
	RetireKeys   KeyStep = "retire"   // accept only the given keys, and close the connections that used others
)

// KeyRequest asks a node to perform a step of a key rotation. The leader sends it; there is no request that returns
// keys that the cluster accepts.
type KeyRequest struct {
	Step        KeyStep  `cbor:"1,keyasint"`
	Fence       KeyFence `cbor:"2,keyasint"`
	Fingerprint string   `cbor:"3,keyasint"`
	Keys        KeySet   `cbor:"4,keyasint"` // only for StoreKeys
}

// exchangeSeeds is not part of a rotation; see shareGatewaySeeds.
const exchangeSeeds KeyStep = "exchange-seeds"

type keyMessage struct {
	KeyRequest
	GatewaySeeds []gatewayseed.Seed `cbor:"5,keyasint,omitempty"` // only for exchangeSeeds
}

type keyResponse struct {
	Error        string             `cbor:"1,keyasint,omitempty"`
	GatewaySeeds []gatewayseed.Seed `cbor:"2,keyasint,omitempty"` // only for exchangeSeeds
}

// SendKeyRequest makes a node, which may be this one, perform a step of a key rotation. New keys are sent only to
// addr, never to an address from gossip, which a holder of the old keys can forge.
func (c *Cluster) SendKeyRequest(ctx context.Context, nodeID, addr string, request KeyRequest) error {
	if nodeID == c.nodeID {
		return c.applyKeyRequest(request)
	}
	if latest, ok := c.members.address(nodeID); ok && request.Step != StoreKeys {
		addr = latest
	}

	_, err := c.sendKeyMessage(ctx, nodeID, addr, keyMessage{KeyRequest: request})
	return err
}

func (c *Cluster) sendKeyMessage(ctx context.Context, nodeID, addr string, request keyMessage) (keyResponse, error) {
	conn, err := c.mux.dial(ctx, addr, alpnKeys, nodeID)
	if err != nil {
		return keyResponse{}, err
	}
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })
	defer stop()
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))

	var response keyResponse
	if err := writeMessage(conn, request); err != nil {
		return keyResponse{}, err
	}
	if err := readMessage(conn, &response); err != nil {
		return keyResponse{}, err
	}
	if response.Error != "" {
		return keyResponse{}, fmt.Errorf("%w: %s", ErrKeyStep, response.Error)
	}
	return response, nil
}

func (c *Cluster) serveKeyRequests(ctx context.Context) error {
	return serve(ctx, c.keyListener, func(conn net.Conn) {
		var request keyMessage
		var response keyResponse
		err := readMessage(conn, &request)
		switch {
		case err != nil:
		case request.Step == exchangeSeeds:
			response.GatewaySeeds = c.Identity().GatewaySeeds
			err = c.mergeGatewaySeeds(request.GatewaySeeds)
		default:
			err = c.applyKeyRequest(request.KeyRequest)
		}

		if err != nil {
			response.Error = err.Error()
		}
		if err := errors.Join(err, writeMessage(conn, response)); err != nil {
			c.log.Warn("key rotation request failed", "from", PeerID(conn), "step", request.Step, "error", err)
		}
	})
}

func (c *Cluster) applyKeyRequest(request KeyRequest) error {
	return c.changeKeys(func(id *Identity) error {
		if request.Fence.before(id.KeyFence) {
			return errors.New("the request belongs to an earlier step of key rotation")
		}
		id.KeyFence = request.Fence
		switch request.Step {
		case StoreKeys:
			if id.Left || c.leaving.Load() {
				return errors.New("the node is leaving the cluster")
			}
			return id.storeKeys(request.Keys)
		case ActivateKeys:
			return id.activateKeys(request.Fingerprint)
		case RetireKeys:
			return id.retireKeys(request.Fingerprint)
		}
		return fmt.Errorf("unknown key rotation step %q", request.Step)
	})
}

// changeKeys saves a change to the identity's keys, and then applies it to TLS, gossip and Config.OnKeys.
func (c *Cluster) changeKeys(change func(*Identity) error) error {
	c.changingKeys.Lock()
	defer c.changingKeys.Unlock()
	id, creds, err := c.saveKeys(change)
	if err != nil {
		return err
	}
	c.mux.setCredentials(creds)
	if !id.rotating() && c.mux.closeUntrusted() && c.members.raftView().IsLeader {
		// Raft would find the closed connections in its pool one heartbeat at a time, and could lose its lease.
		c.raftTransport.CloseStreams()
	}
	if err := setGossipKeys(c.gossip.keyring, id.AcceptedKeys()); err != nil {
		return fmt.Errorf("change the gossip key: %w", err)
	}
	if c.cfg.OnKeys == nil {
		return nil
	}
	return c.cfg.OnKeys(id)
}

func (c *Cluster) saveKeys(change func(*Identity) error) (Identity, *credentials, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.id
	if err := change(&next); err != nil {
		return Identity{}, nil, err
	}
	creds, err := newCredentials(&next)
	if err == nil && !reflect.DeepEqual(&next, c.id) {
		err = next.save(c.cfg.DataDir)
	}
	if err != nil {
		return Identity{}, nil, err
	}
	c.id = &next
	return next, creds, nil
}

// setGossipKeys makes ring encrypt with the first of the keys, and decrypt with any of them.
func setGossipKeys(ring *memberlist.Keyring, accepted []KeySet) error {
	if err := ring.AddKey(accepted[0].GossipKey); err != nil {
		return err
	}
	if err := ring.UseKey(accepted[0].GossipKey); err != nil {
		return err
	}
	// Remove before adding. RemoveKey modifies a slice that memberlist may be reading, unless the key is the last.
	for _, key := range ring.GetKeys() {
		if !slices.ContainsFunc(accepted, func(k KeySet) bool { return bytes.Equal(k.GossipKey, key) }) {
			if err := ring.RemoveKey(key); err != nil {
				return err
			}
		}
	}
	for _, k := range accepted[1:] {
		if err := ring.AddKey(k.GossipKey); err != nil {
			return err
		}
	}
	return nil
}

// closeUntrusted closes the connections on which either end presented a certificate that the current credentials
// reject. It reports whether there were any.
func (m *mux) closeUntrusted() (closed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.conns {
		if c.peer != "" && (c.ownCert != string(m.creds.cert.Certificate[0]) || !m.trusts(c)) {
			_ = c.NetConn().Close()
			delete(m.conns, c)
			closed = true
		}
	}
	return closed
}

// trusts reports whether the current credentials accept the peer of c. The caller must hold m.mu.
func (m *mux) trusts(c *Conn) bool { return m.creds.verify("")(c.ConnectionState()) == nil }
