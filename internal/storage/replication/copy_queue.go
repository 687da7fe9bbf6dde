package replication

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/codepr/narwhal/fsm"
)

const (
	// maxCopiesPerNode limits the copies that a node sends or receives at one time. The senders limit the bandwidth
	// themselves.
	maxCopiesPerNode = 4
	// queuedPerNode, times the number of live nodes, limits the copies that wait. A longer queue is more likely to have
	// work for an idle node.
	queuedPerNode = 32
	// batchSize is the number of copies that one proposal records.
	batchSize = 64
)

// transfer identifies a copy. Tasks share one if their builds share a file, such as the base of many pushes.
type transfer struct {
	to   Replica
	from fsm.NodeID
}

func (t *Task) on(node fsm.NodeID) Replica { return File{Ref: t.Ref, Blob: t.Blob}.On(node) }

// queuedCopy is a transfer and its result.
type queuedCopy struct {
	transfer
	tasks []Task // those that wait for the result
	ended bool
	err   error
}

// copyQueue makes the copies of one check. A copy starts as soon as both of its nodes have room, so the rate of repair
// grows with the cluster. It is not safe for concurrent use.
type copyQueue struct {
	repairer   *Repairer
	maxWaiting int

	copies   map[transfer]*queuedCopy
	waiting  []*queuedCopy
	running  int
	perNode  map[fsm.NodeID]int // running copies
	ended    chan *queuedCopy
	calls    sync.WaitGroup
	commands []fsm.Command // the new holders that have not been proposed yet
}

func newCopyQueue(r *Repairer, nodes int) *copyQueue {
	return &copyQueue{
		repairer: r, maxWaiting: queuedPerNode * max(1, nodes), copies: make(map[transfer]*queuedCopy),
		perNode: make(map[fsm.NodeID]int), ended: make(chan *queuedCopy),
	}
}

// add enqueues a task, and blocks while the queue is full. The caller must call drain, also after an error.
func (q *copyQueue) add(ctx context.Context, t Task) error {
	key := transfer{t.on(t.To), t.From}
	switch c := q.copies[key]; {
	case c == nil:
		c = &queuedCopy{transfer: key, tasks: []Task{t}}
		q.copies[key] = c
		if !q.start(ctx, c) {
			q.waiting = append(q.waiting, c)
		}
	case c.ended:
		q.settle(ctx, t, c.err)
	default:
		c.tasks = append(c.tasks, t)
	}
	for len(q.waiting) >= q.maxWaiting {
		q.awaitOne(ctx)
	}
	return q.propose(ctx, batchSize)
}

// drain waits for the remaining copies and records them. If cause is not nil, or a proposal fails, it starts no further
// copies and returns that error.
func (q *copyQueue) drain(ctx context.Context, cause error) error {
	defer q.calls.Wait()
	for q.running > 0 {
		if cause != nil {
			q.waiting = nil
		}
		q.awaitOne(ctx)
		if cause == nil {
			cause = q.propose(ctx, batchSize)
		}
	}
	if cause != nil {
		return cause
	}
	return q.propose(ctx, 1)
}

// start starts a copy if its nodes have room. The bucket has no limit.
func (q *copyQueue) start(ctx context.Context, c *queuedCopy) bool {
	if q.perNode[c.from] >= maxCopiesPerNode || q.perNode[c.to.Node] >= maxCopiesPerNode && !c.to.Node.IsBucket() {
		return false
	}
	q.count(c, 1)
	task := c.tasks[0]
	q.calls.Go(func() {
		c.err = q.repairer.Copy(ctx, task)
		q.ended <- c
	})
	return true
}

func (q *copyQueue) count(c *queuedCopy, change int) {
	q.running += change
	q.perNode[c.from] += change
	q.perNode[c.to.Node] += change
}

// awaitOne waits until a copy has ended, and starts those that waited for its nodes.
func (q *copyQueue) awaitOne(ctx context.Context) {
	c := <-q.ended
	q.count(c, -1)
	for _, t := range c.tasks {
		q.settle(ctx, t, c.err)
	}
	c.tasks, c.ended = nil, true
	q.waiting = slices.DeleteFunc(q.waiting, func(next *queuedCopy) bool { return ctx.Err() != nil || q.start(ctx, next) })
}

// settle handles the result of a task.
func (q *copyQueue) settle(ctx context.Context, t Task, err error) {
	switch r := q.repairer; {
	case err == nil:
		r.Log.Info("blob replicated", "kind", t.Ref.Kind, "digest", t.Blob.Digest, "from", t.From, "to", t.To)
		delete(r.lacking, t.on(t.To))
		delete(r.failures, t.on(t.To))
		if r.Propose != nil {
			holders := fsm.SetBlobHolders{Ref: t.Ref, Digest: t.Blob.Digest, Holders: t.Holders()}
			q.commands = append(q.commands, fsm.Command{RehomeBlob: &holders})
		}
	case errors.Is(err, ErrNotHeld):
		r.lacking[t.on(t.From)] = true
	case ctx.Err() == nil:
		r.failures[t.on(t.To)]++
		r.Log.Warn("cannot replicate a blob; will retry", "kind", t.Ref.Kind, "digest", t.Blob.Digest,
			"from", t.From, "to", t.To, "error", err)
	}
}

// propose records the new holders, in batches, while at least atLeast are unrecorded.
func (q *copyQueue) propose(ctx context.Context, atLeast int) error {
	for len(q.commands) >= atLeast {
		n := min(len(q.commands), batchSize)
		if err := q.repairer.Propose(ctx, q.commands[:n:n]); err != nil {
			return err
		}
		q.commands = q.commands[n:]
	}
	return ctx.Err()
}
