package node

import (
	"context"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/heads"
)

// newCatchUp returns the leader's loop that finds pushes whose webhooks were missed. A signal on trigger makes it check
// the remotes again.
func (n *node) newCatchUp(trigger <-chan struct{}) *heads.Watcher {
	config := n.headsConfig()
	config.Back = trigger
	return heads.New(config)
}

// runPoller polls the repositories that have the setting "poll". It runs on the leader until ctx is done.
func (n *node) runPoller(ctx context.Context) error {
	// Catch-up waits for the forge's API, but a polled repository may have no other source of builds.
	config := n.headsConfig()
	config.CheckIdentity = func(ctx context.Context, repo string) error {
		return n.tolerateOutage(repo, n.checkIdentity(ctx, repo))
	}

	return heads.NewPoller(config).Run(ctx)
}

func (n *node) headsConfig() heads.Config {
	return heads.Config{
		Watch: n.replica.Watch, Look: n.listRefs, DefaultBranch: n.readDefaultBranch, Check: n.checkCommit,
		CheckIdentity: n.checkIdentity, Propose: n.proposer.ProposeAll, Log: n.log.With("part", "heads"),
	}
}

// watchReturningNodes signals trigger when a node becomes reachable again or has restarted, because the webhooks that
// were sent to it in the meantime are lost. It runs until ctx is done.
func (n *node) watchReturningNodes(ctx context.Context, trigger chan<- struct{}) error {
	var previous map[string]uint64 // the incarnation of each live node
	for {
		snap, changed := n.cluster.Watch()
		current := make(map[string]uint64, len(snap.Members))
		for _, m := range snap.Members {
			if m.State != cluster.Alive {
				continue
			}
			current[m.ID] = m.Incarnation
			if previous != nil && previous[m.ID] != m.Incarnation {
				select {
				case trigger <- struct{}{}:
				default:
				}
			}
		}
		previous = current
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
