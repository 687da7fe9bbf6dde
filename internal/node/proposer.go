package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/replica"
)

// proposer wraps replica.Proposer to measure commit latency and to translate its errors for the callers' packages.
type proposer struct {
	*replica.Proposer
	observeCommit func(latency time.Duration)
	archiver      *history.Archiver
	awaitEpoch    func(context.Context) error
}

// prepare makes the state ready for commands. The caller must call done after it has proposed them.
func (p proposer) prepare(ctx context.Context, commands ...fsm.Command) (done func(), err error) {
	if slices.ContainsFunc(commands, dependsOnEpoch) {
		if err := p.awaitEpoch(ctx); err != nil {
			return nil, translateError(err)
		}
	}

	return p.recall(ctx, commands...)
}

// dependsOnEpoch reports whether a command confirms a restore, or can give a repository its ID.
func dependsOnEpoch(c fsm.Command) bool {
	return c.ConfirmRestore != nil || c.AddRepo != nil || c.AddBuild != nil
}

func (p proposer) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	done, err := p.prepare(ctx, c)
	if err != nil {
		return fsm.Result{}, err
	}
	defer done()
	start := time.Now()
	r, err := p.Proposer.Propose(ctx, c)
	if r.Index > 0 {
		p.observeCommit(time.Since(start))
	}
	return r, translateError(err)
}

func (p proposer) ProposeAll(ctx context.Context, c []fsm.Command) ([]fsm.Result, error) {
	done, err := p.prepare(ctx, c...)
	if err != nil {
		return nil, err
	}
	defer done()
	start := time.Now()
	r, err := p.Proposer.ProposeAll(ctx, c)
	if err == nil {
		p.observeCommit(time.Since(start))
	}
	return r, translateError(err)
}

func (p proposer) ProposeBatch(ctx context.Context, c []fsm.Command) ([]fsm.Result, error) {
	done, err := p.prepare(ctx, c...)
	if err != nil {
		return nil, err
	}
	defer done()
	start := time.Now()
	r, err := p.Proposer.ProposeBatch(ctx, c)
	if len(r) > 0 && r[0].Index > 0 {
		p.observeCommit(time.Since(start))
	}
	return r, translateError(err)
}

// translateError makes a leadership error match the corresponding errors of packages api, agent, link and peer.
func translateError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cluster.ErrUncertain):
		return errmark.With(err, api.ErrUncertain, agent.ErrNotLeader, link.ErrNotLeader, peer.ErrUnavailable)
	case errors.Is(err, cluster.ErrNotLeader), errors.Is(err, cluster.ErrNotRunning), errors.Is(err, replica.ErrStopped):
		return errmark.With(err, api.ErrNotLeader, agent.ErrNotLeader, link.ErrNotLeader, peer.ErrUnavailable)
	case errors.Is(err, link.ErrNotLeader):
		return errmark.With(err, api.ErrNotLeader, peer.ErrUnavailable)
	}
	return err
}
