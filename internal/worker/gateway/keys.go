package gateway

import (
	"crypto/ed25519"
	"net/http"

	"github.com/codepr/narwhal/internal/lib/gatewayseed"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// key is tunnel.KeyFromSeed with a cache.
func (g *Gateway) key(seed gatewayseed.Seed) tunnel.Key {
	g.mu.Lock()
	defer g.mu.Unlock()

	key, ok := g.keys[string(seed)]
	if !ok {
		key = tunnel.KeyFromSeed(seed)
		g.keys[string(seed)] = key
	}
	return key
}

func (g *Gateway) currentKey() tunnel.Key {
	return g.key(gatewayseed.Derive(g.Cluster.Identity().APISecret))
}

// acceptedKeys returns the keys whose certificates are valid. The current one is first.
func (g *Gateway) acceptedKeys() (keys []tunnel.Key) {
	id := g.Cluster.Identity()
	for _, set := range id.AcceptedKeys() {
		keys = append(keys, g.key(gatewayseed.Derive(set.APISecret)))
	}
	return keys
}

// allKeys returns the keys with which this node identifies itself: the accepted ones, and then the retired ones.
func (g *Gateway) allKeys() []tunnel.Key {
	keys := g.acceptedKeys()
	for _, seed := range g.Cluster.Identity().GatewaySeeds {
		keys = append(keys, g.key(seed))
	}
	return keys
}

// authenticate returns the sender of a request in a tunnel. ok is false unless an accepted key has issued its certificate.
func (g *Gateway) authenticate(r *http.Request) (caller tunnel.Caller, ok bool) {
	cert := r.TLS.PeerCertificates[0]
	for _, key := range g.acceptedKeys() {
		if caller, ok := key.Verify(cert); ok {
			return caller, true
		}
	}

	caller.Key, _ = cert.PublicKey.(ed25519.PublicKey)
	for _, key := range g.allKeys() {
		if key.Pin() == r.TLS.ServerName { // a worker asks for the key that has issued its certificate
			former, _ := key.Verify(cert)
			caller.FormerToken = former.Token
		}
	}
	return caller, false
}
