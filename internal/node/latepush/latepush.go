// Package latepush drops delayed pushes that the replicated state cannot order by itself: pushes without a previous
// SHA, and all pushes while the cluster has a node of an older version.
//
// Invariant: a push is dropped only if the state records a different commit as the head of its ref, and the remote
// confirms that this commit is still the head. Otherwise the push is built.
//
// Start reading at Detector.Late.
package latepush

import (
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	// lateAfter is the age from which a webhook counts as delayed.
	lateAfter = 10 * time.Second
	// maxClockSkew is the tolerated difference between the clocks of the nodes that receive webhooks.
	maxClockSkew = time.Second
	// listRefsTimeout limits the query to the remote. It is short, so that the proposal can finish before the
	// webhook times out.
	listRefsTimeout = 2 * time.Second
)

// Detector recognizes late pushes on the leader.
type Detector struct {
	State func() *fsm.State
	// BuildByKey finds a build that is not in the state, because it is archived. It may be nil.
	BuildByKey func(key string) (*fsm.Build, bool)
	// Look returns the branches and tags of a remote.
	Look func(ctx context.Context, cloneURL string) ([]heads.Head, error)
}

// Late reports whether a push was delayed on the node that received it, while a later push to the same ref was
// built.
func (d Detector) Late(ctx context.Context, add *fsm.AddBuild) bool {
	if time.Since(add.Commit.ReceivedAt) < lateAfter {
		return false
	}
	head, ok := conflictingHead(d.State(), add)
	return ok && d.isHead(ctx, &add.Commit, head)
}

// unordered reports whether c came from a webhook and fsm.Apply cannot order it.
func unordered(s *fsm.State, c *fsm.Commit) bool {
	return !c.ReceivedAt.IsZero() && (c.Previous == "" || s.Version() < stateversion.Order)
}

// conflictingHead returns the recorded head of the push's ref, if that head is neither the pushed commit nor the
// commit before the push. ok is false if the push already has a build or fsm.Apply can order it.
func conflictingHead(s *fsm.State, add *fsm.AddBuild) (sha string, ok bool) {
	c := &add.Commit
	if _, built := s.BuildByKey(add.Key); built || !unordered(s, c) {
		return "", false
	}
	for h := range s.Heads(c.Repo) {
		if h.Ref == c.Ref {
			return h.SHA, h.SHA != c.SHA && h.SHA != c.Before
		}
	}
	return "", false
}

// isHead reports whether the remote confirms that c's ref points to sha.
func (d Detector) isHead(ctx context.Context, c *fsm.Commit, sha string) bool {
	ctx, cancel := context.WithTimeout(ctx, listRefsTimeout)
	defer cancel()
	found, err := d.Look(ctx, c.CloneURL)
	return err == nil && slices.Contains(found, heads.Head{Ref: c.Ref, SHA: sha})
}

// Proposer is the interface through which the RabbitMQ consumer writes to the replicated log.
type Proposer interface {
	agent.Proposer
	agent.BatchProposer
}

// Filter is the Proposer of the RabbitMQ consumer. A message's age does not show that it is late, because a backlog
// is old but in order. Filter therefore queries the remote only if a newer push to the same ref has been built.
type Filter struct {
	Proposer
	Detector Detector
}

// ProposeBatch implements agent.BatchProposer for AddBuild commands. The result of a late push
// is agent.ErrLate.
func (f Filter) ProposeBatch(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	s, first := f.Detector.State(), commands[0].AddBuild
	if head, ok := f.Detector.newerHead(s, first); ok && f.Detector.isHead(ctx, &first.Commit, head) {
		return []fsm.Result{{Err: agent.ErrLate}}, nil
	}
	n := 1
	for n < len(commands) && !f.Detector.mayBeLate(s, commands[:n], commands[n].AddBuild) {
		n++
	}
	return f.Proposer.ProposeBatch(ctx, commands[:n])
}

// mayBeLate reports whether the check of add must wait until the earlier commands are applied.
func (d Detector) mayBeLate(s *fsm.State, earlier []fsm.Command, add *fsm.AddBuild) bool {
	c := &add.Commit
	if !unordered(s, c) {
		return false
	}
	_, hasNewerHead := d.newerHead(s, add)
	return hasNewerHead || slices.ContainsFunc(earlier, func(cmd fsm.Command) bool {
		other := &cmd.AddBuild.Commit
		return other.Repo == c.Repo && other.Ref == c.Ref && isNewerPush(other.ReceivedAt, c)
	})
}

// newerHead is like conflictingHead, but ok is true only if the head was reported later than add.
func (d Detector) newerHead(s *fsm.State, add *fsm.AddBuild) (sha string, ok bool) {
	head := add.Commit
	if head.SHA, ok = conflictingHead(s, add); !ok {
		return "", false
	}
	b, ok := s.BuildByKey(head.Key())
	if !ok && d.BuildByKey != nil {
		b, ok = d.BuildByKey(head.Key())
	}
	if !ok {
		return "", false
	}
	reported := b.Commit.ReceivedAt
	if reported.IsZero() { // catch-up found the head; there was no webhook
		reported = b.CreatedAt
	}
	return head.SHA, isNewerPush(reported, &add.Commit)
}

// isNewerPush reports whether a push received at the given time is newer than c.
func isNewerPush(received time.Time, c *fsm.Commit) bool {
	gap := received.Sub(c.ReceivedAt)
	return gap >= maxClockSkew || gap > 0 && time.Since(c.ReceivedAt) >= lateAfter
}
