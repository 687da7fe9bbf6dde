package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/clock"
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
	// Clock, if set before the first proposal, provides fsm.Command.Unsettled.
	Clock *clock.Clock

	log        Log
	now        func() time.Time
	limit      Limit
	minVersion func(fsm.Command) uint
	queue      chan proposal
	stopped    chan struct{} // closed when Run has returned
}

// proposal has consecutive commands of one call. It fits in one entry and is never split, because concurrent entries
// can reach the Raft log in any order.
type proposal struct {
	commands [][]byte // encoded
	size     int
	done     chan proposalResult
}

type proposalResult struct {
	results []fsm.Result
	err     error
}

// add appends commands, unless the proposal would exceed the limits of an entry.
func (p *proposal) add(commands ...[]byte) bool {
	size := p.size
	for _, c := range commands {
		size += len(c)
	}
	if len(p.commands)+len(commands) > maxBatch || size > maxEntry {
		return false
	}
	p.commands, p.size = append(p.commands, commands...), size
	return true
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

// ProposeAll proposes several commands, which are applied in order. Each rejection is reported in that command's
// result, including fsm.ErrTooLarge and fsm.ErrVersionTooNew. The returned error is a failure of the Raft log; a
// prefix of the commands may then have been applied.
func (p *Proposer) ProposeAll(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	results := make([]fsm.Result, len(commands))
	var proposals []proposal
	var positions []int // in commands, of those that are proposed
	for i, c := range commands {
		data, err := p.encode(c)
		if errors.Is(err, fsm.ErrVersionTooNew) || errors.Is(err, fsm.ErrTooLarge) {
			results[i].Err = err
			continue
		}
		if err != nil {
			return nil, err
		}
		if len(proposals) == 0 || !proposals[len(proposals)-1].add(data) {
			proposals = append(proposals, proposal{commands: [][]byte{data}, size: len(data)})
		}
		positions = append(positions, i)
	}
	for _, prop := range proposals {
		applied, err := p.submit(ctx, prop)
		if err != nil {
			return nil, err
		}
		for i, result := range applied {
			results[positions[i]] = result
		}
		positions = positions[len(applied):]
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

// submit queues a proposal and waits until it is applied.
func (p *Proposer) submit(ctx context.Context, prop proposal) ([]fsm.Result, error) {
	prop.done = make(chan proposalResult, 1)
	select {
	case p.queue <- prop:
	case <-p.stopped:
		return nil, ErrStopped
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case r := <-prop.done:
		return r.results, r.err
	case <-p.stopped:
		select { // Run waits for in-flight entries, so the result may be ready
		case r := <-prop.done:
			return r.results, r.err
		default:
			return nil, ErrStopped
		}
	case <-ctx.Done():
		return nil, ctx.Err()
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
		batch, commands, rest := p.gather(*first)
		first = rest
		group.Go(func() error { p.commit(ctx, batch, commands); return nil })
	}
}

// gather collects queued proposals up to the limits of one entry, and returns them with their commands. If a proposal
// does not fit, it is returned as rest and starts the next batch.
func (p *Proposer) gather(first proposal) (batch []proposal, commands [][]byte, rest *proposal) {
	batch, entry := []proposal{first}, first
	for {
		select {
		case next := <-p.queue:
			if !entry.add(next.commands...) {
				return batch, entry.commands, &next
			}
			batch = append(batch, next)
		default:
			return batch, entry.commands, nil
		}
	}
}

func (p *Proposer) commit(ctx context.Context, batch []proposal, commands [][]byte) {
	results, err := p.apply(ctx, commands)
	for _, prop := range batch {
		if err != nil {
			prop.done <- proposalResult{err: err}
			continue
		}
		prop.done <- proposalResult{results: results[:len(prop.commands)]}
		results = results[len(prop.commands):]
	}
}

func (p *Proposer) apply(ctx context.Context, commands [][]byte) ([]fsm.Result, error) {
	data, err := fsm.JoinEntry(commands)
	if err != nil {
		return nil, err
	}
	_, response, err := p.log.Apply(ctx, data)
	if err != nil {
		return nil, fmt.Errorf("propose %d commands: %w", len(commands), err)
	}
	results, ok := response.([]fsm.Result)
	if !ok || len(results) != len(commands) {
		return nil, fmt.Errorf("propose %d commands: unexpected Raft log response of type %T", len(commands), response)
	}
	return results, nil
}
