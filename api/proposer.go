package api

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// proposer submits commands to the Raft log on behalf of handlers.
type proposer struct {
	Proposer
	*responder
}

type indexOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
}

// change proposes a command for an operation whose response has only the resulting index.
func (p *proposer) change(ctx context.Context, c fsm.Command) (*indexOutput, error) {
	result, err := p.Propose(ctx, c)
	if err != nil {
		return nil, p.asProblem(err)
	}
	return &indexOutput{Index: result.Index}, nil
}
