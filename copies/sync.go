package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	// nextPeerAfter is how long Sync waits for a response before it also tries the next node.
	nextPeerAfter = 500 * time.Millisecond
	// syncTimeout is how long Sync waits for a response from any node.
	syncTimeout = 5 * time.Second
	// During gossipWarmUp, Sync waits up to gossipWait for another node to appear, and looks every gossipPoll.
	gossipWait = 2 * time.Second
	gossipPoll = 50 * time.Millisecond
)

// replicaPosition is a node and the size of its replica, as far as this node knows.
type replicaPosition struct {
	peer fsm.NodeID
	size int64
}

// Sync returns when the first size bytes of a log, which receives no more writes, are on the disk of a second node.
// That usually takes one request. It returns an error if the log has only one copy although the cluster has other
// nodes; the Replicator then keeps trying in the background. It need not be running.
func (r *Replicator) Sync(ctx context.Context, ref fsm.AttemptRef, path string, size int64) error {
	if r.cfg.Alone || size == 0 || r.cfg.HasPeers != nil && !r.cfg.HasPeers() {
		return nil
	}
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // it is already sealed
		return nil
	}
	if err != nil {
		return fmt.Errorf("sync log: %w", err)
	}
	defer func() { _ = file.Close() }()
	e := r.watch(r.cfg.Self, ref, path, false)
	if e.torn { // sending it could overwrite a replica that has the lost data
		return errors.New("sync log: the host crashed, so the log must first be merged with its replica")
	}
	defer r.pauseSends(e)()

	s := &logSync{r: r, entry: e, file: file, size: min(size, r.cfg.Limit), progress: make(chan struct{}, 1)}
	if s.sum, err = readChecksum(io.NewSectionReader(file, 0, s.size)); err != nil {
		return fmt.Errorf("sync log: %w", err)
	}
	if s.sum.size != s.size {
		return fmt.Errorf("sync log: the file has %d of %d bytes", s.sum.size, s.size)
	}
	return s.run(ctx, r.syncTargets(ctx, e))
}

// pauseSends stops the periodic sends of a log until resume is called. They would repeat the data that Sync sends.
func (r *Replicator) pauseSends(e *entry) (resume func()) {
	add := func(n int) {
		r.mu.Lock()
		defer r.mu.Unlock()
		e.syncs += n
	}
	add(1)
	return func() { add(-1) }
}

func (r *Replicator) isSyncing(e *entry) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return e.syncs > 0
}

// syncTargets returns the live nodes in the order in which to try them, starting with the one that has the replica.
func (r *Replicator) syncTargets(ctx context.Context, e *entry) []replicaPosition {
	alive := r.cfg.Peers.Alive()
	for start := time.Now(); len(alive) == 0 && ctx.Err() == nil; alive = r.cfg.Peers.Alive() {
		if time.Since(r.started) >= gossipWarmUp || time.Since(start) >= gossipWait {
			break
		}
		backoff.Sleep(ctx, gossipPoll)
	}
	r.mu.Lock()
	known := e.position
	r.mu.Unlock()
	var targets []replicaPosition
	for _, peer := range fsm.Rank(fsm.LogKey(e.ref.Job, e.ref.N), alive) {
		if peer == known.peer {
			targets = slices.Insert(targets, 0, known)
		} else {
			targets = append(targets, replicaPosition{peer: peer})
		}
	}
	return targets
}

// logSync is one call of Sync. It does not claim the entry, because a periodic send may be waiting for a node that
// hangs. Both can send the same data, which the receiver appends once.
type logSync struct {
	r        *Replicator
	entry    *entry
	file     *os.File
	size     int64
	sum      checksum
	progress chan struct{} // signaled when a node has responded and needs more data
}

// run sends the log to the first target. It adds the next target when one fails, or when none has responded for
// nextPeerAfter. The first to finish ends the others.
func (s *logSync) run(ctx context.Context, targets []replicaPosition) error {
	var senders sync.WaitGroup
	defer senders.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, len(targets))
	next, timeout := time.NewTimer(0), time.NewTimer(syncTimeout)
	defer next.Stop()
	defer timeout.Stop()
	lastErr := errors.New("no other node is alive")
	for active := 0; active > 0 || len(targets) > 0; {
		select {
		case <-next.C:
			if len(targets) > 0 {
				to := targets[0]
				targets, active = targets[1:], active+1
				senders.Go(func() { results <- s.sendTo(ctx, to) })
				next.Reset(nextPeerAfter)
			}
		case <-s.progress:
			next.Reset(nextPeerAfter)
			timeout.Reset(syncTimeout)
		case lastErr = <-results:
			if lastErr == nil {
				return nil
			}
			active--
			next.Reset(0)
		case <-timeout.C:
			return fmt.Errorf("sync log: no node responded within %s", syncTimeout)
		}
	}
	return fmt.Errorf("sync log: %w", lastErr)
}

// sendTo completes a node's replica and makes the node sync it. It replaces a replica that differs from the log.
func (s *logSync) sendTo(ctx context.Context, to replicaPosition) error {
	s.r.mu.Lock()
	s.entry.syncPeers = append(s.entry.syncPeers, to.peer)
	s.r.mu.Unlock()
	var first []Chunk
	for offset, restarted := min(to.size, s.size), false; ; {
		chunks, end, err := s.chunks(first, offset)
		if err != nil {
			return err
		}
		response, err := s.r.tell(ctx, to.peer, chunks)
		if err != nil {
			return fmt.Errorf("node %s: %w", to.peer, err)
		}
		got := response.Sizes[len(chunks)-1]
		switch {
		case end == s.size && got == s.size:
			return nil
		case got >= end && got <= s.size:
			offset, first = got, nil
		case restarted:
			return fmt.Errorf("node %s: its replica does not match the log", to.peer)
		default: // it has lost data or has other data, so the rest may have holes
			offset, first, restarted = 0, []Chunk{{Ref: s.entry.ref, Known: true}}, true
		}
		select {
		case s.progress <- struct{}{}:
		default:
		}
	}
}

// chunks appends one message's data from offset on, and returns where it ends. The last message asks for the sync.
func (s *logSync) chunks(chunks []Chunk, offset int64) (_ []Chunk, end int64, err error) {
	for limit := min(s.size, offset+maxBatch); offset < limit; {
		data := make([]byte, min(maxData, limit-offset))
		if _, err := s.file.ReadAt(data, offset); err != nil {
			return nil, 0, err
		}
		chunks = append(chunks, Chunk{Ref: s.entry.ref, Offset: offset, Data: data})
		offset += int64(len(data))
	}
	if offset == s.size {
		chunks = append(chunks, Chunk{Ref: s.entry.ref, Offset: syncOffset, Data: s.sum.encode()})
	}
	return chunks, offset, nil
}
