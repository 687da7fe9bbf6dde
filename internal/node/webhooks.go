package main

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

// openHooks makes what takes webhooks, and opens their record.
func (n *node) openHooks() (err error) {
	log := n.log.With("part", "agent")
	if n.inbox, err = inbox.Open(filepath.Join(n.cfg.dataDir, "inbox.db"), inbox.Bounds{}, log); err != nil {
		return err
	}
	config := n.cfg.webhooks.agent(n.cfg.protocols)
	config.Identify = func(r *http.Request) (string, bool) { return n.api.Pusher(r) } // n.api is set later
	toLeader := agent.LeaderQueue{Call: func(ctx context.Context, call, answer any) error {
		_, err := leaderDesk{leaders{n.cluster}, n.nodes}.call(ctx, api.CommitsPath, call, answer)
		return err
	}}
	var queue agent.Queue = toLeader
	if n.publisher != nil {
		queue = agent.FallbackQueue{Broker: n.publisher, Leader: toLeader, State: n.replica.State, Log: log}
	}
	n.hooks, err = agent.NewHooks(config, queue, agent.Record{Inbox: n.inbox, Again: toLeader.Again}, log)
	return err
}

// desk takes what nodes hand to this one while it leads.
func (n *node) desk() *agent.Desk {
	return &agent.Desk{
		Proposer: arrivals{n.proposer, n.replica.State, n.look}, Overtaken: n.overtaken, Log: n.log.With("part", "agent"),
		State: n.replica.State,
		Made: func(key string) (fsm.BuildID, bool) {
			if b, ok := n.replica.State().BuildByKey(key); ok {
				return b.ID, true
			}
			return 0, false
		},
	}
}

// consumer returns the leader's reader of RabbitMQ's commit queue.
func (n *node) consumer() (*agent.Consumer, error) {
	log := latepush.Filter{Proposer: n.proposer, Detector: latepush.Detector{State: n.replica.State, Look: n.look}}
	consumer, err := agent.NewConsumer(n.broker, log, n.overtaken, n.log.With("part", "agent"))
	if err != nil {
		return nil, err
	}
	consumer.State = n.replica.State
	return consumer, nil
}

// arrivals proposes the commits that nodes send to the leader, except for late pushes.
type arrivals struct {
	agent.Proposer
	state func() *fsm.State
	look  func(ctx context.Context, cloneURL string) ([]heads.Head, error)
}

// Propose implements agent.Proposer.
func (a arrivals) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if c.AddBuild != nil && (latepush.Detector{State: a.state, Look: a.look}).Late(ctx, c.AddBuild) {
		return fsm.Result{Err: agent.ErrLate}, nil
	}
	return a.Proposer.Propose(ctx, c)
}

// deliveries are the webhooks that came to this node, as the API shows them.
type deliveries struct {
	*inbox.Inbox
	hooks *agent.Hooks
}

// Replay implements api.Deliveries.
func (d deliveries) Replay(ctx context.Context, id, again string) (inbox.Delivery, error) {
	return d.hooks.Replay(ctx, id, again)
}

// overtaken asks this node's state. That may be a moment old: then a deletion that is
// old news is taken for one that is not, and never the other way round.
func (n *node) overtaken(d agent.Deletion) bool {
	return n.replica.State().Overtaken(d.Repo, d.Branch, d.Head)
}
