package latepush

import (
	"context"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
)

// Guard is the Proposer of agent.LeaderHandler, which receives the commits that nodes send to the
// leader. It rejects a delayed push if the branch has moved on since.
type Guard struct {
	Proposer agent.Proposer
	Detector Detector
}

// Propose implements agent.Proposer. The result of a late push is agent.ErrLate.
func (g Guard) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if c.AddBuild != nil && g.Detector.Late(ctx, c.AddBuild) {
		return fsm.Result{Err: agent.ErrLate}, nil
	}
	return g.Proposer.Propose(ctx, c)
}
