package node

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/node/pullrequests"
)

// runCatchUp builds the pushes and pull requests whose webhooks were missed. A signal on trigger makes it check again.
// It runs on the leader until ctx is done.
func (n *node) runCatchUp(ctx context.Context, trigger <-chan struct{}) error {
	checkPushes := make(chan struct{}, 1)
	config := n.headsConfig()
	config.Back = checkPushes

	checkPulls := make(chan struct{}, 1)
	pulls := pullrequests.Watcher{
		Watch: n.replica.Watch, Propose: n.proposer.Propose, Client: n.forges.Client, Parse: n.hooks.ParseCommit,
		LastBuilt: n.lastReportedCommit, CheckIdentity: n.checkIdentity, Back: checkPulls, Pause: 3 * time.Second,
		Log: n.log.With("part", "pull requests"),
	}
	config.Propose = pulls.WithBots(config.Propose)

	loops, ctx := errgroup.WithContext(ctx)
	loops.Go(func() error { return heads.New(config).Run(ctx) })
	loops.Go(func() error { return pulls.Run(ctx) })

	for {
		select {
		case <-trigger:
			requestCheck(checkPushes)
			requestCheck(checkPulls)
		case <-ctx.Done():
			return loops.Wait()
		}
	}
}

// requestCheck signals trigger, unless a signal is pending.
func requestCheck(trigger chan<- struct{}) {
	select {
	case trigger <- struct{}{}:
	default:
	}
}

// lastReportedCommit implements pullrequests.Watcher.LastBuilt.
func (n *node) lastReportedCommit(repo, ref string) (last fsm.Commit, found bool) {
	n.readHistory(n.replica.State(), func(v *history.View) {
		for e := range v.Find(history.Query{Repo: repo, Ref: ref, Class: history.ClassPush}) {
			if b, ok := v.Build(e); ok && !b.Commit.Unverified && b.RefState != fsm.RefSuperseded {
				last = b.Commit
				found = true
				return
			}
		}
	})
	return last, found
}

// runPoller polls the repositories that have the setting "poll". It runs on the leader until ctx is done.
func (n *node) runPoller(ctx context.Context) error {
	return heads.NewPoller(n.headsConfig()).Run(ctx)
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
				requestCheck(trigger)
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
