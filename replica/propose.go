package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
)

// Log is the Raft log. Apply returns once the entry is committed and applied on this node, with the result of
// Replica.Apply.
type Log interface {
	Apply(ctx context.Context, entry []byte) (index uint64, result any, err error)
}

const (
	// maxBatch limits the commands in one entry, and maxEntry its size in bytes. Large entries delay Raft's
	// heartbeats, which use the same connection.
	maxBatch = 512
	maxEntry = 256 << 10
	// maxEntriesInFlight limits the entries that are being committed at a time. Meanwhile, new commands accumulate
	// for the next entry, so batches grow with the load.
	maxEntriesInFlight = 2
)

// ErrStopped is returned when the node is shutting down.
var ErrStopped = errors.New("the node is shutting down")

// Proposer appends commands to the Raft log. It batches concurrent commands into one entry.
type Proposer struct {
	log        Log
	now        func() time.Time
	limit      Limit
	minVersion func(fsm.Command) uint
	queue      chan proposal
	stopped    chan struct{} // closed when Run has returned
}

type proposal struct {
	command []byte // encoded
	done    chan proposalResult
}

type proposalResult struct {
	result fsm.Result
	err    error
}

// Limit returns the highest state version that all nodes with a copy of the Raft log support. The second result
// names a node that supports no higher version, for error messages.
type Limit func() (version uint, who string)

// NewProposer returns a Proposer for log. now provides the timestamps of commands. If limit is nil, state versions
// are not checked.
func NewProposer(log Log, now func() time.Time, limit Limit) *Proposer {
	return &Proposer{
		log: log, now: now, limit: limit, minVersion: fsm.MinStateVersion, queue: make(chan proposal, maxBatch),
		stopped: make(chan struct{}),
	}
}

// Propose timestamps a command, appends it to the Raft log and waits until this node has applied it. The error
// either wraps the fsm sentinel with which the command was rejected, or is a failure of the Raft log, such as a
// missing leader. After lost leadership, the command may still be committed.
func (p *Proposer) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	results, err := p.ProposeAll(ctx, []fsm.Command{c})
	if err != nil {
		return fsm.Result{}, err
	}
	return results[0], results[0].Err
}

// ProposeAll proposes several independent commands. Each rejection is reported in that command's result, including
// fsm.ErrTooLarge and fsm.ErrVersionTooNew. The returned error is a failure of the Raft log.
func (p *Proposer) ProposeAll(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	results := make([]fsm.Result, len(commands))
	proposals := make([]proposal, len(commands)) // empty for commands that were already rejected
	for i, c := range commands {
		data, err := p.encode(c)
		if errors.Is(err, fsm.ErrVersionTooNew) || errors.Is(err, fsm.ErrTooLarge) {
			results[i].Err = err
			continue
		}
		if err != nil {
			return nil, err
		}
		proposals[i] = proposal{command: data, done: make(chan proposalResult, 1)}
	}
	for i := range proposals {
		if proposals[i].command == nil {
			continue
		}
		select {
		case p.queue <- proposals[i]:
		case <-p.stopped:
			return nil, ErrStopped
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	for i := range proposals {
		if proposals[i].command == nil {
			continue
		}
		result, err := p.await(ctx, proposals[i])
		if err != nil {
			return nil, err
		}
		results[i] = result
	}
	return results, nil
}

// compatible returns c in a form that every node can apply, without optional fields if necessary. It returns
// fsm.ErrVersionTooNew if there is no such form.
func (p *Proposer) compatible(c fsm.Command) (fsm.Command, error) {
	required := p.minVersion(c)
	if required <= 1 || p.limit == nil {
		return c, nil
	}
	version, node := p.limit()
	if version >= required {
		return c, nil
	}
	c = fsm.Downgrade(c, version)
	if required = p.minVersion(c); version < required {
		return c, fmt.Errorf("%w: it requires state version %d, but %s supports only %d: upgrade that node",
			fsm.ErrVersionTooNew, required, node, version)
	}
	return c, nil
}

func (p *Proposer) await(ctx context.Context, prop proposal) (fsm.Result, error) {
	select {
	case r := <-prop.done:
		return r.result, r.err
	case <-p.stopped:
		select { // Run waits for in-flight entries, so the result may be ready
		case r := <-prop.done:
			return r.result, r.err
		default:
			return fsm.Result{}, ErrStopped
		}
	case <-ctx.Done():
		return fsm.Result{}, ctx.Err()
	}
}

// Run batches and proposes commands until ctx is done.
func (p *Proposer) Run(ctx context.Context) error {
	defer close(p.stopped)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxEntriesInFlight)
	var first *proposal
	for {
		if first == nil {
			select {
			case next := <-p.queue:
				first = &next
			case <-ctx.Done():
				return group.Wait()
			}
		}
		batch, rest := p.gather(*first)
		first = rest
		group.Go(func() error { p.commit(ctx, batch); return nil })
	}
}

// gather collects queued proposals up to the limits of one entry. If a proposal does not fit, it is returned as rest
// and starts the next batch.
func (p *Proposer) gather(first proposal) (batch []proposal, rest *proposal) {
	batch, size := []proposal{first}, len(first.command)
	for len(batch) < maxBatch {
		select {
		case next := <-p.queue:
			if size+len(next.command) > maxEntry {
				return batch, &next
			}
			batch, size = append(batch, next), size+len(next.command)
		default:
			return batch, nil
		}
	}
	return batch, nil
}

func (p *Proposer) commit(ctx context.Context, batch []proposal) {
	results, err := p.apply(ctx, batch)
	for i := range batch {
		if err != nil {
			batch[i].done <- proposalResult{err: err}
			continue
		}
		batch[i].done <- proposalResult{result: results[i]}
	}
}

func (p *Proposer) apply(ctx context.Context, batch []proposal) ([]fsm.Result, error) {
	commands := make([][]byte, len(batch))
	for i := range batch {
		commands[i] = batch[i].command
	}
	data, err := fsm.JoinEntry(commands)
	if err != nil {
		return nil, err
	}
	_, response, err := p.log.Apply(ctx, data)
	if err != nil {
		return nil, fmt.Errorf("propose %d commands: %w", len(commands), err)
	}
	results, ok := response.([]fsm.Result)
	if !ok || len(results) != len(batch) {
		return nil, fmt.Errorf("propose %d commands: unexpected Raft log response of type %T", len(commands), response)
	}
	return results, nil
}
