package main

import (
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
	"github.com/codepr/narwhal/inbox"
)

// openHooks makes what takes webhooks, and opens their record.
func (n *node) openHooks() (err error) {
	log := n.log.With("part", "agent")
	if n.inbox, err = inbox.Open(filepath.Join(n.cfg.dataDir, "inbox.db"), inbox.Bounds{}, log); err != nil {
		return err
	}
	config := n.cfg.webhooks.agent(n.cfg.protocols)
	config.Authorize = func(r *http.Request) bool { return n.api.MayPush(r) } // it is made after this
	toLeader := agent.LeaderQueue{Call: func(ctx context.Context, call, answer any) error {
		_, err := leaderDesk{leaders{n.cluster}, n.nodes}.call(ctx, api.CommitsPath, call, answer)
		return err
	}}
	var queue agent.Queue = toLeader
	if n.publisher != nil {
		queue = n.publisher
	}
	n.hooks, err = agent.NewHooks(config, queue, agent.Record{Inbox: n.inbox, Again: toLeader.Again}, log)
	return err
}

// desk takes what nodes hand to this one while it leads.
func (n *node) desk() *agent.Desk {
	return &agent.Desk{
		Proposer: arrivals{n.proposer, n.replica.State, n.look}, Overtaken: n.overtaken, Log: n.log.With("part", "agent"),
		Made: func(key string) (fsm.BuildID, bool) {
			if b, ok := n.replica.State().BuildByKey(key); ok {
				return b.ID, true
			}
			return 0, false
		},
	}
}

// arrivals proposes the commits of webhooks.
type arrivals struct {
	agent.Proposer
	state func() *fsm.State
	// look asks a remote; nil where what comes is in order, and nothing late: from RabbitMQ's queue.
	look func(ctx context.Context, cloneURL string) ([]heads.Head, error)
}

// lateAfter is how long a webhook was on its way that had to wait at its node, for a leader
// or for the node's own return.
const lateAfter = 10 * time.Second

// lookWithin leaves most of the time that a hand-in has to the proposal.
const lookWithin = 2 * time.Second

// late reports whether the remote, and the state with it, have moved on from a push since its
// webhook came. In doubt it is built.
func (a arrivals) late(ctx context.Context, add *fsm.AddBuild) bool {
	c := &add.Commit
	if a.look == nil || c.ReceivedAt.IsZero() || time.Since(c.ReceivedAt) < lateAfter {
		return false
	}
	s := a.state()
	if _, built := s.BuildByKey(add.Key); built {
		return false
	}
	known := ""
	for h := range s.Heads(c.Repo) {
		if h.Ref == c.Ref {
			known = h.SHA
		}
	}
	if known == "" || known == c.SHA || known == c.Before {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookWithin)
	defer cancel()
	found, err := a.look(ctx, c.CloneURL)
	return err == nil && slices.Contains(found, heads.Head{Ref: c.Ref, SHA: known})
}

// Propose implements agent.Proposer.
func (a arrivals) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if c.AddBuild != nil && a.late(ctx, c.AddBuild) {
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
