// Package activities has the leader's part in the events that a file must ask for, such as releases and comments. It
// asks the forge about their senders, and adds the events to webhooks that lack them.
//
// Invariant: an event counts as a writer's only if the repository's connected forge confirms that. No webhook or broker
// message can claim it.
//
// Start reading at Guard. fsm/activity.go has the rules.
package activities

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/display"
)

// lookupTimeout limits the requests about one event. The webhook's sender, or the rest of the broker's queue, waits.
const lookupTimeout = 3 * time.Second

// ClientFunc returns the client of a forge.
type ClientFunc func(*fsm.ForgeCredentials) (forge.Client, error)

// Guard is the Proposer for the commits of webhooks. It passes all except activities to Pushes.
type Guard struct {
	State  func() *fsm.State
	Client ClientFunc
	Log    agent.Proposer // writes to the replicated log
	Pushes agent.Proposer
	Lookup *Lookup // optional
}

var _ agent.BatchProposer = Guard{}

func isActivity(c fsm.Command) bool { return c.AddBuild != nil && c.AddBuild.Commit.Activity != nil }

// Propose implements agent.Proposer. The result of an activity that starts no build wraps activity.ErrIgnored.
func (g Guard) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	c = g.Lookup.complete(ctx, g.State(), c)
	if !isActivity(c) {
		return g.Pushes.Propose(ctx, c)
	}
	s := g.State()
	resolved := &s.Resolved(c.AddBuild).Commit
	if err := s.CheckActivity(resolved); err != nil {
		return fsm.Result{Err: err}, nil
	}
	if s.SentByApp(resolved) {
		return fsm.Result{Err: fmt.Errorf("%w: narwhal's App has caused it", activity.ErrIgnored)}, nil
	}
	if kind, _ := activity.KindOf(resolved.Event); kind.Public {
		add, facts := *c.AddBuild, *resolved.Activity
		facts.Writer, facts.Unconfirmed = g.isWriter(ctx, s, resolved)
		add.Commit.Activity, c.AddBuild = &facts, &add
	}
	return g.Log.Propose(ctx, c)
}

// ProposeBatch implements agent.BatchProposer. An activity is proposed alone.
func (g Guard) ProposeBatch(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	pushes := commands
	if i := slices.IndexFunc(commands, isActivity); i >= 0 {
		pushes = commands[:i]
	}
	if batches, ok := g.Pushes.(agent.BatchProposer); ok && len(pushes) > 0 {
		completed := make([]fsm.Command, len(pushes))
		for i, push := range pushes {
			completed[i] = g.Lookup.complete(ctx, g.State(), push)
		}
		return batches.ProposeBatch(ctx, completed)
	}
	result, err := g.Propose(ctx, commands[0])
	return []fsm.Result{result}, err
}

// isWriter reports whether the sender of an event, and the author of its comment, have write access. unconfirmed is set
// if the forge could not be asked.
func (g Guard) isWriter(ctx context.Context, s *fsm.State, c *fsm.Commit) (writer bool, unconfirmed string) {
	connected, path, ok := s.ConnectedForge(c.CloneURL)
	if !ok {
		return false, "the sender's access is unknown without `narwhal forge connect`"
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	client, err := g.Client(s.ForgeCredentials(connected))
	logins := []string{c.Pusher}
	if author := c.Activity.Author; author != "" && author != c.Pusher {
		logins = append(logins, author)
	}
	for _, login := range logins {
		var permission forge.Permission
		if err == nil && login != "" {
			permission, err = client.Permission(ctx, path, login)
		}
		if err != nil {
			return false, display.Line("the forge did not confirm the sender's access: "+err.Error(), activity.MaxNameLen)
		}
		if permission < forge.Write {
			return false, ""
		}
	}
	return true, ""
}
