package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// Queue accepts validated commits and deletions.
type Queue interface {
	// Publish returns nil once the commit is durable: a majority of voters has it on disk, or RabbitMQ has confirmed
	// it. It is idempotent. delivery is the forge's delivery ID, for logging, and may be empty. The error wraps
	// ErrUnavailable if the sender should retry, and fsm.ErrQueueFull if the repository is at its queue limit.
	Publish(ctx context.Context, c fsm.Commit, delivery string) (Receipt, error)
	// Forget is like Publish, for a branch deletion. The branch's schedules are removed, unless it has been pushed
	// again since.
	Forget(ctx context.Context, d Deletion, delivery string) error
}

// Receipt describes the result of enqueuing a commit.
type Receipt struct {
	Build fsm.BuildID // 0 if not known yet
	Known bool        // the build already existed
	Late  bool        // nothing was built; see ErrLate
}

// Proposer writes commands to the replicated log. It must be safe for concurrent use, and it is responsible for
// batching concurrent commands into log entries.
type Proposer interface {
	// Propose returns after the command has been applied. After an error, the command may or may not be in the log.
	// The error wraps ErrNotLeader if this node is not the leader. Result.Err is set if the state machine rejected
	// the command.
	Propose(ctx context.Context, cmd fsm.Command) (fsm.Result, error)
}

// BatchProposer is a Proposer that can write several commands in a given order.
type BatchProposer interface {
	// ProposeBatch applies a prefix of commands in their order, and returns one result for each
	// command of that prefix. If the error is nil, the prefix is not empty. The error is as
	// for Propose.
	ProposeBatch(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error)
}

// LogQueue is a Queue that proposes directly to the replicated log. It works only on the leader. Overtaken reports
// whether a branch has been pushed again since its deletion.
type LogQueue struct {
	Proposer  Proposer
	Overtaken SupersededFunc
}

// Publish implements Queue.
func (q LogQueue) Publish(ctx context.Context, c fsm.Commit, _ string) (Receipt, error) {
	return q.propose(ctx, addBuild(c).AddBuild)
}

func (q LogQueue) propose(ctx context.Context, add *fsm.AddBuild) (Receipt, error) {
	result, err := q.Proposer.Propose(ctx, fsm.Command{At: time.Now().UTC(), AddBuild: add})
	if err == nil {
		err = result.Err
	}
	switch {
	case errors.Is(err, ErrLate):
		return Receipt{Late: true}, nil
	case errors.Is(err, fsm.ErrInvalid):
		return Receipt{}, fmt.Errorf("%w: %w", ErrBadCommit, err)
	case isDeclined(err):
		return Receipt{}, err
	case err != nil:
		return Receipt{}, fmt.Errorf("%w: propose commit %s: %w", ErrUnavailable, add.Commit.Key(), err)
	}
	return Receipt{Build: result.Build, Known: result.Known}, nil
}

func addBuild(c fsm.Commit) fsm.Command {
	return fsm.Command{At: time.Now().UTC(), AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}
}

// isDeclined reports whether the leader has found a commit valid, but adds no build for it.
func isDeclined(err error) bool {
	return errors.Is(err, fsm.ErrQueueFull) || errors.Is(err, fsm.ErrRepoDisabled) || errors.Is(err, activity.ErrIgnored)
}
