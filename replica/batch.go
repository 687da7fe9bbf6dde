package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// ProposeBatch writes a prefix of commands to the Raft log as one entry, and returns a result for each command of
// that prefix. The prefix ends when the entry is full, or before a command that cannot be proposed. If the first
// command cannot be proposed, the only result holds the reason. The returned error is a failure of the Raft log.
func (p *Proposer) ProposeBatch(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	select {
	case <-p.stopped:
		return nil, ErrStopped
	default:
	}
	var entry proposal
	for _, c := range commands {
		data, err := p.encode(c)
		if err != nil && len(entry.commands) == 0 {
			return []fsm.Result{{Err: err}}, nil
		}
		if err != nil || !entry.add(data) {
			break
		}
	}
	if len(entry.commands) == 0 {
		return nil, nil
	}
	return p.apply(ctx, entry.commands)
}

// encode timestamps a command and encodes it in a form that every node can apply.
func (p *Proposer) encode(c fsm.Command) ([]byte, error) {
	c.At = p.now().UTC()
	if p.Clock != nil {
		c.Unsettled = max(0, c.At.Sub(p.Clock.Settled()).Round(time.Minute))
	}

	c, err := p.compatible(c)
	if err != nil {
		return nil, err
	}
	data, err := fsm.EncodeCommand(c)
	if len(data) > maxEntry {
		return nil, fmt.Errorf("propose %d bytes: %w", len(data), fsm.ErrTooLarge)
	}
	return data, err
}
