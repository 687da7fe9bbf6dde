package cluster

// This file gives every node the gateway keys of all earlier API secrets. A worker's token names one of them, and is
// valid until it is revoked.

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/gatewayseed"
)

// addGatewaySeeds adds seeds, and those of RetiredSecrets, to GatewaySeeds.
func (id *Identity) addGatewaySeeds(seeds ...gatewayseed.Seed) {
	all := slices.Concat(id.GatewaySeeds, seeds)
	for _, secret := range id.RetiredSecrets {
		all = append(all, gatewayseed.Derive(secret))
	}

	all = slices.DeleteFunc(all, func(s gatewayseed.Seed) bool { return len(s) != gatewayseed.Size })
	slices.SortFunc(all, func(a, b gatewayseed.Seed) int { return bytes.Compare(a, b) })
	id.GatewaySeeds = slices.CompactFunc(all, slices.Equal)
}

// mergeGatewaySeeds stores the seeds that this node lacks.
func (c *Cluster) mergeGatewaySeeds(seeds []gatewayseed.Seed) error {
	id := c.Identity()
	before := len(id.GatewaySeeds)
	id.addGatewaySeeds(seeds...)
	if len(id.GatewaySeeds) == before {
		return nil
	}

	return c.updateIdentity(func(id *Identity) { id.addGatewaySeeds(seeds...) })
}

// seedExchange describes the last exchange with a member. The seeds only grow, so their number identifies them.
type seedExchange struct {
	started time.Time // of the member's process
	seeds   int       // that this node has sent
}

// shareGatewaySeeds makes the leader exchange seeds with each member. Joins and rotations alone leave gaps: a node that
// joined under an earlier release lacks the older seeds, and a restored one lacks those after its backup.
func (c *Cluster) shareGatewaySeeds(ctx context.Context) error {
	done := make(map[string]seedExchange)
	for backoff.Sleep(ctx, keyCheckInterval) {
		id := c.Identity()
		neverRotated := len(id.RetiredCAs) == 0 && id.Generation <= 1
		if neverRotated || !c.members.raftView().IsLeader {
			continue
		}

		for _, m := range c.Members() {
			exchange := seedExchange{m.Started, len(id.GatewaySeeds)}
			earlierRelease := m.Offer.State < c.Self().Offer.State
			if m.ID == c.nodeID || m.State != Alive || earlierRelease || done[m.ID] == exchange {
				continue
			}

			if err := c.exchangeGatewaySeeds(ctx, m, id.GatewaySeeds); err != nil {
				c.log.Debug("cannot exchange the earlier gateway keys; retrying", "node", m.ID, "error", err)
				continue
			}
			done[m.ID] = exchange
		}
	}
	return nil
}

func (c *Cluster) exchangeGatewaySeeds(ctx context.Context, m Member, own []gatewayseed.Seed) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()

	response, err := c.sendKeyMessage(ctx, m.ID, m.Addr, keyMessage{KeyRequest{Step: exchangeSeeds}, own})
	if err != nil {
		return err
	}
	return c.mergeGatewaySeeds(response.GatewaySeeds)
}
