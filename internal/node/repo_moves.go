package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/internal/forge/repos"
	"github.com/codepr/narwhal/internal/origin"
)

// webhookTarget implements agent.Config.Resolve.
func (n *node) webhookTarget(ctx context.Context, claim origin.Claim) (origin.Target, error) {
	target, err := n.api.WebhookTarget(ctx, claim)
	if err != nil {
		return target, fmt.Errorf("%w: %w", agent.ErrNoSettings, err)
	}
	return target, nil
}

func (n *node) mover() repos.Mover {
	return repos.Mover{
		Renamer:  repos.Renamer{State: n.replica.State, Sealer: n.secrets, Opener: n.secrets, Proposer: n.proposer},
		AppLogin: n.forges.CloneLogin,
	}
}

// followMove implements agent.LeaderHandler.Move.
func (n *node) followMove(ctx context.Context, move agent.MoveRequest) error {
	err := n.mover().Follow(ctx, move.From, move.Claim, move.SameSecret)
	if errors.Is(err, repos.ErrNotMoved) {
		return fmt.Errorf("%w: %w", agent.ErrBadCommit, err)
	}
	return err
}
