package node

import (
	"context"
	"net/http"
	"path/filepath"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/latepush"
)

// An incoming webhook takes this path:
//
//  1. The API of any node passes the request to agent.Hooks, which verifies it and stores it in the node's inbox.
//  2. Its commit goes to RabbitMQ if that is configured and available, and otherwise directly to the leader.
//  3. On the leader, the RabbitMQ consumer or the commit handler proposes a build.

// openWebhooks opens the inbox, creates the webhook handlers and adds them to the API's dependencies.
func (n *node) openWebhooks(deps *api.Deps) (err error) {
	log := n.log.With("part", "agent")
	if n.inbox, err = inbox.Open(filepath.Join(n.cfg.DataDir, "inbox.db"), inbox.Bounds{}, log); err != nil {
		return err
	}
	config := n.cfg.Intake.Webhooks
	config.Identify = func(r *http.Request) (string, bool) { return n.api.Pusher(r) } // n.api is set later
	toLeader := n.peers.WebhookQueue()
	var queue agent.Queue = toLeader
	if n.publisher != nil {
		queue = agent.FallbackQueue{Broker: n.publisher, Leader: toLeader, State: n.replica.State, Log: log}
	}
	n.hooks, err = agent.NewHooks(config, queue, agent.Record{Inbox: n.inbox, Again: toLeader.Again}, log)
	if err != nil {
		return err
	}
	deps.Hooks, deps.Deliveries, deps.Commits = n.hooks, deliveries{n.inbox, n.hooks}, n.newCommitHandler()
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

// newCommitHandler returns the handler for the commits that nodes send to this node while it is the leader.
func (n *node) newCommitHandler() *agent.Desk {
	return &agent.Desk{
		Proposer: webhookProposer{n.proposer, n.replica.State, n.listRefs}, Overtaken: n.deletionSuperseded,
		State: n.replica.State, Log: n.log.With("part", "agent"),
		Made: func(key string) (fsm.BuildID, bool) {
			if b, ok := n.replica.State().BuildByKey(key); ok {
				return b.ID, true
			}
			return 0, false
		},
	}
}

// newConsumer returns the leader's reader of RabbitMQ's commit queue.
func (n *node) newConsumer() (*agent.Consumer, error) {
	filter := latepush.Filter{Proposer: n.proposer, Detector: latepush.Detector{State: n.replica.State, Look: n.listRefs}}
	consumer, err := agent.NewConsumer(n.broker, filter, n.deletionSuperseded, n.log.With("part", "agent"))
	if err != nil {
		return nil, err
	}
	consumer.State = n.replica.State
	return consumer, nil
}

// webhookProposer proposes the commits that nodes send to the leader. It rejects a delayed push if the branch has moved
// on since.
type webhookProposer struct {
	agent.Proposer
	state    func() *fsm.State
	listRefs func(ctx context.Context, cloneURL string) ([]heads.Head, error)
}

// Propose implements agent.Proposer.
func (p webhookProposer) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if c.AddBuild != nil && (latepush.Detector{State: p.state, Look: p.listRefs}).Late(ctx, c.AddBuild) {
		return fsm.Result{Err: agent.ErrLate}, nil
	}
	return p.Proposer.Propose(ctx, c)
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
	return n.replica.State().Overtaken(d.Repo, d.Branch, d.Head)
}

// checkCommit validates a commit from the API or from catch-up by the same rules as one from a webhook.
func (n *node) checkCommit(c fsm.Commit) error {
	return agent.CheckCommit(c, n.cfg.Intake.Webhooks.Protocols)
}
