package replica

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// maxOutboxBatch limits the transitions that one call of Wait returns.
const maxOutboxBatch = 1000

// Outbox reads the replicated queue of transitions that must be published to external consumers.
type Outbox struct{ Replica *Replica }

// Wait blocks until there are transitions with a Seq greater than after, and returns them in order. It returns ctx's
// error if ctx is done first.
func (o Outbox) Wait(ctx context.Context, after uint64) ([]fsm.Transition, error) {
	for {
		s, newer := o.Replica.Watch()
		var out []fsm.Transition
		for t := range s.Outbox(after) {
			if out = append(out, t); len(out) == maxOutboxBatch {
				break
			}
		}
		if len(out) > 0 {
			return out, nil
		}
		select {
		case <-newer:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
