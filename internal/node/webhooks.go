package node

import (
	"context"
	"net/http"
	"path/filepath"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/node/activities"
	"github.com/codepr/narwhal/internal/node/latepush"
	"github.com/codepr/narwhal/internal/peer"
)

// This file only wires webhook intake. A webhook enters at agent/webhook.go, and the comment of package agent
// traces its path to the Raft proposal.

// openWebhooks opens the inbox, creates the webhook handlers and adds them to the API's dependencies.
func (n *node) openWebhooks(deps *api.Deps) (err error) {
	log := n.log.With("part", "agent")
	n.inbox, err = inbox.Open(filepath.Join(n.cfg.DataDir, "inbox.db"), inbox.Bounds{Clock: n.clock}, log)
	if err != nil {
		return err
	}
	config := n.cfg.Intake.Webhooks
	config.Identify = func(r *http.Request) (string, bool) { return n.api.Pusher(r) } // n.api is set later
	config.Overrides = n.webhookOverrides
	toLeader := agent.LeaderQueue{Client: commitClient{n.peers}}
	config.Resolve, config.Move = n.webhookTarget, toLeader.Move
	var queue agent.Queue = toLeader
	if n.publisher != nil {
		queue = agent.FallbackQueue{Broker: n.publisher, Relay: n.relay, Leader: toLeader, State: n.replica.State, Log: log}
	}
	record := agent.Record{Inbox: n.inbox, Again: toLeader.Again, Verified: n.reportDelivery, Clock: n.clock}
	n.hooks, err = agent.NewHooks(config, queue, record, log)
	if err != nil {
		return err
	}
	deps.Hooks, deps.Deliveries = n.hooks, deliveries{n.inbox, n.hooks}
	return nil
}

// runWebhooks retries the webhooks in the inbox that have not been enqueued yet, until ctx is done.
func (n *node) runWebhooks(ctx context.Context) error { return n.hooks.Run(ctx) }

func (n *node) closeWebhooks() {
	if n.inbox == nil {
		return
	}
	if err := n.inbox.Close(); err != nil {
		n.log.Warn("cannot close the webhook inbox", "error", err)
	}
}

// commitCall sends the commit or deletion of a webhook to the leader's agent.LeaderHandler.
var commitCall = peer.Call[agent.LeaderRequest, agent.LeaderResponse]{Path: "/node/v1/commits"}

// commitClient implements agent.LeaderClient.
type commitClient struct{ peers *peer.Client }

func (c commitClient) SubmitCommit(ctx context.Context, request agent.LeaderRequest) (agent.LeaderResponse, error) {
	return commitCall.OnLeader(ctx, c.peers, request)
}

// newCommitHandler returns the handler for the commits that nodes send to this node while it is the leader.
func (n *node) newCommitHandler() *agent.LeaderHandler {
	return &agent.LeaderHandler{
		Proposer:  n.webhookProposer(latepush.Guard{Proposer: n.proposer, Detector: n.latePushDetector()}),
		Overtaken: n.deletionSuperseded, Move: n.followMove,
		State: n.replica.State, Log: n.log.With("part", "agent"),
		Made: func(key string) (fsm.BuildID, bool) {
			if b, ok := n.buildByKey(key); ok {
				return b.ID, true
			}
			return 0, false
		},
	}
}

// newConsumer returns the leader's reader of RabbitMQ's commit queue.
func (n *node) newConsumer() (*agent.Consumer, error) {
	filter := n.webhookProposer(latepush.Filter{Proposer: n.proposer, Detector: n.latePushDetector()})
	consumer, err := agent.NewConsumer(n.broker, filter, n.deletionSuperseded, n.log.With("part", "agent"))
	if err != nil {
		return nil, err
	}
	consumer.State = n.replica.State
	return consumer, nil
}

// webhookProposer returns a proposer for all commits of webhooks, which passes those of pushes on.
func (n *node) webhookProposer(pushes agent.Proposer) activities.Guard {
	return activities.Guard{
		State: n.replica.State, Client: n.forges.Client, Log: n.proposer, Pushes: pushes,
		Lookup: activities.NewLookup(n.forges.Client, n.secrets.Open),
	}
}

// updateWebhooks adds newer events to the webhooks at connected forges, until ctx is done.
func (n *node) updateWebhooks(ctx context.Context) error {
	return activities.Updater{Watch: n.replica.Watch, Client: n.forges.Client, Log: n.log.With("part", "agent")}.Run(ctx)
}

func (n *node) latePushDetector() latepush.Detector {
	return latepush.Detector{State: n.replica.State, BuildByKey: n.buildByKey, Look: n.listRefs}
}

// deliveries gives the API access to the webhooks that this node has received.
type deliveries struct {
	*inbox.Inbox
	hooks *agent.Hooks
}

// Replay implements api.Deliveries.
func (d deliveries) Replay(ctx context.Context, id, key string) (inbox.Delivery, error) {
	return d.hooks.Replay(ctx, id, key)
}

// deletionSuperseded reports whether a branch has been pushed again since its deletion. This node's state may lag
// slightly. An outdated deletion can therefore be treated as current, but a current one is never treated as outdated.
func (n *node) deletionSuperseded(d agent.Deletion) bool {
	if d.Tag != "" { // earlier state versions ignore it
		return n.replica.State().Version() < stateversion.SafeDefaults
	}
	if d.Head == "" {
		return n.latePushDetector().BranchExists(context.Background(), d.Repo, d.Branch)
	}
	return n.stateWithPushes(d.Repo, d.Branch, d.Head).Superseded(d.Repo, d.Branch, d.Head)
}

// checkCommit validates a commit from the API or from catch-up by the same rules as one from a webhook.
func (n *node) checkCommit(c fsm.Commit) error {
	return agent.CheckCommit(c, n.protocols())
}
