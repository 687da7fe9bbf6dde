package cluster

// This file finds members whose saved addresses are out of date: by their host names, and with Config.Discover. The
// results are only hints, because every connection verifies the peer's certificate.

import (
	"context"
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// peerHostsFile has the name:port of each member that advertises a host name, by node ID.
const peerHostsFile = "peer-hosts.json"

// searchLoop saves the members' host names, and looks for the new addresses of missing members. joinLoop contacts them.
func (g *gossip) searchLoop(ctx context.Context) error {
	hosts := loadAddresses(g.cfg.DataDir, peerHostsFile, g.log)
	for {
		if current := g.members.hostNames(hosts); !maps.Equal(current, hosts) {
			hosts = current
			if err := saveAddresses(g.cfg.DataDir, peerHostsFile, hosts); err != nil {
				g.log.Warn("cannot save the host names of members", "error", err)
			}
		}

		var found []string
		interval := rejoinIntervalAlone
		if len(g.members.missingAddresses()) > 0 {
			found = g.search(ctx, hosts)
			if snap, _ := g.members.watch(); snap.HasLeader {
				interval = rejoinInterval
			}
		}
		g.found.Store(&found)

		if !backoff.Sleep(ctx, interval) {
			return nil
		}
	}
}

// search returns addresses at which missing members may be.
func (g *gossip) search(ctx context.Context, hosts map[string]string) (found []string) {
	for id, host := range hosts {
		if m, _ := g.members.member(id); m.State == Alive {
			continue
		}

		addrs, err := g.cfg.Network.Resolve(ctx, host)
		if err != nil {
			g.log.Debug("cannot resolve the host name of a member", "node", id, "error", err)
		}
		found = append(found, addrs...)
	}

	if g.cfg.Discover != nil {
		found = append(found, g.cfg.Discover(ctx, g.checkDiscovered)...)
	}
	return found
}

// checkDiscovered returns nil if the node at addr claims to be of this cluster. It accepts a node with newer keys, so
// that watchKeys can detect a missed rotation.
func (g *gossip) checkDiscovered(ctx context.Context, addr string) error {
	if slices.Contains(g.members.addresses(), addr) {
		return nil
	}

	clusterID := ""
	if chain := fetchChain(ctx, g.cfg.Network, addr); len(chain) > 0 {
		clusterID, _ = certNames(chain[0])
	}
	if clusterID != g.clusterID {
		return wrongClusterError(g.clusterID, clusterID)
	}
	return nil
}

// hostNames returns the host names of the other nodes, by ID. A node that gossip has not reported keeps its saved name.
func (t *memberTable) hostNames(saved map[string]string) map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()

	hosts := map[string]string{}
	for id := range t.known {
		host := saved[id]
		if m, ok := t.members[id]; ok {
			host = m.host
		}
		if host != "" {
			hosts[id] = host
		}
	}
	return hosts
}
