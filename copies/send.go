package copies

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// choosePeer makes sure that the entry's peer is alive. It picks the first node in the log's ranking, and moves down
// the ranking after each failure.
func (r *Replicator) choosePeer(e *entry, alive []fsm.NodeID) {
	if e.peer != "" && slices.Contains(alive, e.peer) {
		return
	}
	e.peer, e.sent = "", -1
	if ranked := fsm.Rank(fsm.LogKey(e.ref.Job, e.ref.N), alive); len(ranked) > 0 && !r.cfg.Alone {
		e.peer = ranked[e.failures%len(ranked)]
	}
}

// peerFailed records a failed send, so that the next round picks another peer.
func (e *entry) peerFailed() {
	e.peer, e.sent, e.failures = "", -1, e.failures+1
}

// claim gives the caller exclusive use of an entry's peer fields until release. It returns false if the entry is
// already claimed.
func (r *Replicator) claim(e *entry) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.claimed {
		return false
	}
	e.claimed = true
	return true
}

func (r *Replicator) release(list ...*entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range list {
		e.claimed, e.position = false, replicaPosition{e.peer, max(0, e.sent)}
	}
}

// claimUnsent claims this node's logs whose replica may be incomplete: live logs, and ended logs that are not yet
// safely stored. It skips a log that has just ended and was never sent, which is sent sealed instead, and an ended
// log that may have lost data, which must be restored first.
func (r *Replicator) claimUnsent(now time.Time, alive []fsm.NodeID) (list []*entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.logs {
		if e.claimed || e.replicated || e.done || e.owner != r.cfg.Self || e.fullyReplicated(alive) {
			continue
		}
		if !e.ended || !e.torn && (e.sent >= 0 || now.Sub(e.endedAt) > r.cfg.Every) {
			e.claimed = true
			list = append(list, e)
		}
	}
	return list
}

// fullyReplicated reports whether a live peer has all of an ended log. Such entries must not be claimed on every
// round, or sendSealed could never claim them.
func (e *entry) fullyReplicated(alive []fsm.NodeID) bool {
	return e.ended && e.caughtUpAt.After(e.endedAt) && slices.Contains(alive, e.peer)
}

// groupByPeer groups claimed entries by peer. It returns the entries that have no peer in noPeer.
func (r *Replicator) groupByPeer(list []*entry, alive []fsm.NodeID) (groups map[fsm.NodeID][]*entry, noPeer []*entry) {
	groups = make(map[fsm.NodeID][]*entry)
	for _, e := range list {
		if r.choosePeer(e, alive); e.peer == "" {
			noPeer = append(noPeer, e)
			continue
		}
		groups[e.peer] = append(groups[e.peer], e)
	}
	return groups, noPeer
}

// replicate sends new log data. Each peer has its own goroutine, so a slow peer does not delay the others.
func (r *Replicator) replicate(ctx context.Context) {
	alive := r.cfg.Peers.Alive()
	r.startSends(ctx, r.claimUnsent(time.Now(), alive), alive)
}

const (
	// A live log with largeBacklog unsent bytes is sent early, so that its job's result does not wait for them.
	largeBacklog = 1 << 20
	// backlogChecks is how often the logs are checked for that in each replication interval.
	backlogChecks = 10
)

// replicateBacklogs sends the live logs that have a large backlog. After a failure, the next send is the periodic one.
func (r *Replicator) replicateBacklogs(ctx context.Context) {
	var list []*entry
	for e, sent := range r.livePositions() {
		if info, err := os.Stat(e.path); err == nil && min(info.Size(), r.cfg.Limit)-sent >= largeBacklog && r.claim(e) {
			list = append(list, e)
		}
	}
	if len(list) > 0 {
		r.startSends(ctx, list, r.cfg.Peers.Alive())
	}
}

// livePositions returns the replica's size for each live log of this node that can be sent now.
func (r *Replicator) livePositions() map[*entry]int64 {
	r.mu.Lock()
	defer r.mu.Unlock()

	positions := make(map[*entry]int64)
	for _, e := range r.logs {
		if e.ended || e.claimed || e.owner != r.cfg.Self {
			continue
		}
		if hasFailed := e.failures > 0 && e.peer == ""; !hasFailed {
			positions[e] = e.position.size
		}
	}
	return positions
}

// startSends sends claimed entries in the background, and releases them.
func (r *Replicator) startSends(ctx context.Context, claimed []*entry, alive []fsm.NodeID) {
	groups, noPeer := r.groupByPeer(claimed, alive)
	r.release(noPeer...)
	for peer, list := range groups {
		r.background.Go(func() { r.replicateTo(ctx, peer, list) })
	}
}

// replicateTo sends chunks until the peer has caught up with each log, and releases each entry as it finishes.
func (r *Replicator) replicateTo(ctx context.Context, peer fsm.NodeID, list []*entry) {
	defer func() { r.release(list...) }()
	for len(list) > 0 && ctx.Err() == nil {
		var batch batch
		var rest, finished []*entry
		for _, e := range list {
			if batch.full() {
				rest = append(rest, e)
				continue
			}
			chunk, more := r.nextChunk(e)
			if chunk != nil {
				batch.add(e, *chunk)
			}
			if more {
				rest = append(rest, e)
			} else {
				finished = append(finished, e)
			}
		}
		if !r.sendBatch(ctx, peer, &batch) {
			return
		}
		r.release(finished...)
		list = rest
	}
}

// probeInterval is how often the peer is contacted about an idle log. It is far shorter than replicaRetention.
const probeInterval = replicaRetention / 24

// nextChunk returns the next chunk of a log, or nil if there is nothing to send. more reports whether another chunk
// follows.
func (r *Replicator) nextChunk(e *entry) (chunk *Chunk, more bool) {
	if r.isSyncing(e) {
		return nil, false
	}
	if now := time.Now(); e.sent < 0 || now.Sub(e.lastProbe) > probeInterval {
		e.lastProbe = now
		return &Chunk{Ref: e.ref}, true // the response has the replica's size
	}
	if e.sent > e.maxSent { // this node lost or truncated data, so nothing can be appended
		return nil, false
	}
	file, err := os.Open(e.path)
	if err != nil {
		if !errors.Is(err, os.ErrNotExist) {
			r.cfg.Log.Warn("cannot read a job log for replication", "attempt", e.ref.String(), "error", err)
		}
		return nil, false
	}
	defer func() { _ = file.Close() }()
	var size int64
	info, err := file.Stat()
	if err == nil {
		if size = min(info.Size(), r.cfg.Limit); size <= e.sent {
			e.caughtUpAt = time.Now()
			return nil, false
		}
	}
	var data []byte
	if err == nil {
		data = make([]byte, min(maxData, size-e.sent))
		_, err = io.ReadFull(io.NewSectionReader(file, e.sent, int64(len(data))), data)
	}
	if err != nil {
		r.cfg.Log.Warn("cannot read a job log for replication", "attempt", e.ref.String(), "error", err)
		return nil, false
	}
	if preCrashLen := min(int64(len(data)), e.lastCrashSize-e.sent); preCrashLen > 0 && bytes.IndexByte(data[:preCrashLen], 0) >= 0 {
		return nil, false // probably a hole, which must not be replicated as data
	}
	end := e.sent + int64(len(data))
	e.maxSent = max(e.maxSent, end)
	return &Chunk{Ref: e.ref, Offset: e.sent, Data: data}, end < size
}

// batch is the contents of one message to a peer.
type batch struct {
	entries []*entry
	chunks  []Chunk
	bytes   int
}

func (b *batch) full() bool { return b.bytes >= maxBatch || len(b.chunks) >= maxChunks }

func (b *batch) add(e *entry, chunk Chunk) {
	b.entries, b.chunks = append(b.entries, e), append(b.chunks, chunk)
	b.bytes += len(chunk.Data)
	if chunk.Seal != nil {
		b.bytes += len(chunk.Seal.Packed)
	}
}

// tell sends chunks to a node, and checks that the response has a size for each.
func (r *Replicator) tell(ctx context.Context, peer fsm.NodeID, chunks []Chunk) (Response, error) {
	response, err := r.cfg.Peers.Tell(ctx, peer, chunks)
	if err == nil && len(response.Sizes) != len(chunks) {
		err = errors.New("the response has the wrong number of logs")
	}
	return response, err
}

// sendBatch sends a batch and records the replica sizes from the response. It reports whether it succeeded.
func (r *Replicator) sendBatch(ctx context.Context, peer fsm.NodeID, b *batch) bool {
	if len(b.chunks) == 0 {
		return true
	}
	response, err := r.tell(ctx, peer, b.chunks)
	if err != nil {
		if ctx.Err() == nil {
			r.cfg.Log.Info("job log replication failed; trying the next node", "node", peer, "logs", len(b.chunks), "error", err)
		}
		for _, e := range b.entries {
			e.peerFailed()
		}
		return false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for i, e := range b.entries {
		e.sent = response.Sizes[i]
		e.position = replicaPosition{peer, e.sent}
	}
	return true
}

// sendSealed sends sealed logs to a second node. Small logs are batched.
func (r *Replicator) sendSealed(ctx context.Context, ended []*entry) {
	var ready []*entry
	for _, e := range ended {
		if e.seal != nil && !e.replicated && e.upload == nil && r.claim(e) {
			ready = append(ready, e)
		}
	}
	defer func() { r.release(ready...) }()
	var wg sync.WaitGroup
	defer wg.Wait()
	groups, noPeer := r.groupByPeer(ready, r.cfg.Peers.Alive())
	for _, e := range noPeer {
		r.markReplicated(e)
	}
	for peer, list := range groups {
		wg.Go(func() { r.sendSealedTo(ctx, peer, list) })
	}
}

// markReplicated records that this node and others hold a sealed log.
func (r *Replicator) markReplicated(e *entry, others ...fsm.NodeID) {
	e.packed, e.seal.Log.Holders = nil, append([]fsm.NodeID{r.cfg.Self}, others...)
	r.mu.Lock()
	defer r.mu.Unlock()
	e.replicated = true
}

func (r *Replicator) sendSealedTo(ctx context.Context, peer fsm.NodeID, list []*entry) {
	for len(list) > 0 && ctx.Err() == nil {
		var batch batch
		for len(list) > 0 && !batch.full() {
			e := list[0]
			list = list[1:]
			if e.packed == nil {
				if err := r.cfg.Peers.Give(ctx, peer, e.seal.Log); err != nil {
					r.cfg.Log.Info("sealed log replication failed; trying the next node", "node", peer,
						"attempt", e.ref.String(), "error", err)
					e.peerFailed()
					continue
				}
			}
			batch.add(e, Chunk{Ref: e.ref, Seal: &Seal{Log: e.seal.Log, Bytes: e.seal.Bytes, Packed: e.packed}})
		}
		if !r.sendBatch(ctx, peer, &batch) {
			return
		}
		for _, e := range batch.entries {
			r.markReplicated(e, peer)
		}
	}
}

// notifyRegistered tells peers that seals are registered, so that they can delete their replicas.
func (r *Replicator) notifyRegistered(ctx context.Context, ended []*entry) {
	groups := make(map[fsm.NodeID]*batch)
	var claimed []*entry
	defer func() { r.release(claimed...) }()
	for _, e := range ended {
		if e.doneAt.IsZero() || e.peerNotified || !r.claim(e) {
			continue
		}
		claimed = append(claimed, e)
		e.peerNotified = true // not retried: the replica expires by itself
		for _, peer := range r.replicaHolders(e) {
			if groups[peer] == nil {
				groups[peer] = &batch{}
			}
			groups[peer].add(e, Chunk{Ref: e.ref, Known: true})
		}
	}
	for peer, b := range groups {
		r.background.Go(func() { // Sync may have tried a node that hangs
			if _, err := r.cfg.Peers.Tell(ctx, peer, b.chunks); err != nil {
				r.cfg.Log.Debug("cannot notify a node of registered logs", "node", peer, "error", err)
			}
		})
	}
}

// replicaHolders returns the nodes that may have a replica of a claimed entry.
func (r *Replicator) replicaHolders(e *entry) []fsm.NodeID {
	r.mu.Lock()
	defer r.mu.Unlock()
	holders := slices.Clone(e.syncPeers)
	if e.peer != "" && !slices.Contains(holders, e.peer) {
		holders = append(holders, e.peer)
	}
	return holders
}
