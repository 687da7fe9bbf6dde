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

// choose has the entry's copy on a node that is there: the first one of its rank, or
// the one after those that did not answer.
func (c *Replicator) choosePeer(e *entry, alive []fsm.NodeID) {
	if e.peer != "" && slices.Contains(alive, e.peer) {
		return
	}
	e.peer, e.sent = "", -1
	if ranked := fsm.Rank(fsm.LogKey(e.ref.Job, e.ref.N), alive); len(ranked) > 0 && !c.cfg.Alone {
		e.peer = ranked[e.failures%len(ranked)]
	}
}

// lost notes that the peer did not answer: the next round tries another.
func (e *entry) peerFailed() {
	e.peer, e.sent, e.failures = "", -1, e.failures+1
}

// claim has the caller alone deal with an entry's peer, until it releases it; false where
// somebody else does.
func (c *Replicator) claim(e *entry) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.claimed {
		return false
	}
	e.claimed = true
	return true
}

func (c *Replicator) release(list ...*entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range list {
		e.claimed = false
	}
}

// claimUnsent claims the logs of this node's of which a peer may not have all: those that
// are written to, and of those that have ended the ones that are not safe yet. What has just
// ended, and was not sent before, goes as a whole; what may have lost something is restored
// first.
func (c *Replicator) claimUnsent(now time.Time, alive []fsm.NodeID) (list []*entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.logs {
		if e.claimed || e.replicated || e.done || e.owner != c.cfg.Self || e.fullyReplicated(alive) {
			continue
		}
		if !e.ended || !e.torn && (e.sent >= 0 || now.Sub(e.endedAt) > c.cfg.Every) {
			e.claimed = true
			list = append(list, e)
		}
	}
	return list
}

// whole reports whether a peer has all of a log that has ended. Who would look again and again
// would keep the sealed log from being given.
func (e *entry) fullyReplicated(alive []fsm.NodeID) bool {
	return e.ended && e.caughtUpAt.After(e.endedAt) && slices.Contains(alive, e.peer)
}

// byPeer sorts entries, which the caller has claimed, by who has their copies. Nobody is
// there to have those that are alone.
func (c *Replicator) byPeer(list []*entry, alive []fsm.NodeID) (groups map[fsm.NodeID][]*entry, alone []*entry) {
	groups = make(map[fsm.NodeID][]*entry)
	for _, e := range list {
		if c.choosePeer(e, alive); e.peer == "" {
			alone = append(alone, e)
			continue
		}
		groups[e.peer] = append(groups[e.peer], e)
	}
	return groups, alone
}

// copy sends what was written since, to each peer by itself: a slow one holds up no other.
func (c *Replicator) replicate(ctx context.Context) {
	alive := c.cfg.Peers.Alive()
	groups, alone := c.byPeer(c.claimUnsent(time.Now(), alive), alive)
	c.release(alone...)
	for peer, list := range groups {
		c.work.Go(func() { c.replicateTo(ctx, peer, list) })
	}
}

// copyTo sends until the peer has what there was at the beginning of each log's turn, and
// releases each then.
func (c *Replicator) replicateTo(ctx context.Context, peer fsm.NodeID, list []*entry) {
	defer func() { c.release(list...) }()
	for len(list) > 0 && ctx.Err() == nil {
		var batch batch
		var rest, last []*entry
		for _, e := range list {
			if batch.full() {
				rest = append(rest, e)
				continue
			}
			chunk, more := c.nextChunk(e)
			if chunk != nil {
				batch.add(e, *chunk)
			}
			if more {
				rest = append(rest, e)
			} else {
				last = append(last, e)
			}
		}
		if !c.sendBatch(ctx, peer, &batch) {
			return
		}
		c.release(last...)
		list = rest
	}
}

// greetEvery is how often the peer hears of a log to which nothing is added: long before it
// takes it for abandoned.
const probeInterval = replicaRetention / 24

// next is the chunk to be sent of a log now; nil for nothing. more says that another
// one follows it.
func (c *Replicator) nextChunk(e *entry) (chunk *Chunk, more bool) {
	if now := time.Now(); e.sent < 0 || now.Sub(e.lastProbe) > probeInterval {
		e.lastProbe = now
		return &Chunk{Ref: e.ref}, true // the answer says what the peer has
	}
	if e.sent > e.maxSent { // what this node has lost, or cut: nothing can follow it
		return nil, false
	}
	file, err := os.Open(e.path)
	if err != nil {
		if !errors.Is(err, os.ErrNotExist) {
			c.cfg.Log.Warn("copy log", "attempt", e.ref.String(), "error", err)
		}
		return nil, false
	}
	defer func() { _ = file.Close() }()
	var size int64
	info, err := file.Stat()
	if err == nil {
		if size = min(info.Size(), c.cfg.Limit); size <= e.sent {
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
		c.cfg.Log.Warn("copy log", "attempt", e.ref.String(), "error", err)
		return nil, false
	}
	if before := min(int64(len(data)), e.lastCrashSize-e.sent); before > 0 && bytes.IndexByte(data[:before], 0) >= 0 {
		return nil, false // a hole, as far as can be told: no copy is to have that for the log
	}
	end := e.sent + int64(len(data))
	e.maxSent = max(e.maxSent, end)
	return &Chunk{Ref: e.ref, Offset: e.sent, Data: data}, end < size
}

// batch is what goes to a peer with one message.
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

// tell sends a batch and notes what the peer has then.
func (c *Replicator) sendBatch(ctx context.Context, peer fsm.NodeID, b *batch) bool {
	if len(b.chunks) == 0 {
		return true
	}
	response, err := c.cfg.Peers.Tell(ctx, peer, b.chunks)
	if err == nil && len(response.Sizes) != len(b.chunks) {
		err = errors.New("it answered on other logs")
	}
	if err != nil {
		if ctx.Err() == nil {
			c.cfg.Log.Info("copy logs to another node, trying the next one", "node", peer, "logs", len(b.chunks), "error", err)
		}
		for _, e := range b.entries {
			e.peerFailed()
		}
		return false
	}
	for i, e := range b.entries {
		e.sent = response.Sizes[i]
	}
	return true
}

// give has a second node keep what is sealed: the small ones many at a time.
func (c *Replicator) sendSealed(ctx context.Context, ended []*entry) {
	var ready []*entry
	for _, e := range ended {
		if e.seal != nil && !e.replicated && e.upload == nil && c.claim(e) {
			ready = append(ready, e)
		}
	}
	defer func() { c.release(ready...) }()
	var wg sync.WaitGroup
	defer wg.Wait()
	groups, alone := c.byPeer(ready, c.cfg.Peers.Alive())
	for _, e := range alone {
		c.markReplicated(e)
	}
	for peer, list := range groups {
		wg.Go(func() { c.sendSealedTo(ctx, peer, list) })
	}
}

// gave notes who has a sealed log besides this node, if anybody.
func (c *Replicator) markReplicated(e *entry, to ...fsm.NodeID) {
	e.packed, e.seal.Log.Holders = nil, append([]fsm.NodeID{c.cfg.Self}, to...)
	c.mu.Lock()
	defer c.mu.Unlock()
	e.replicated = true
}

func (c *Replicator) sendSealedTo(ctx context.Context, peer fsm.NodeID, list []*entry) {
	for len(list) > 0 && ctx.Err() == nil {
		var batch batch
		for len(list) > 0 && !batch.full() {
			e := list[0]
			list = list[1:]
			if e.packed == nil {
				if err := c.cfg.Peers.Give(ctx, peer, e.seal.Log); err != nil {
					c.cfg.Log.Info("copy sealed log to another node, trying the next one", "node", peer, "attempt", e.ref.String(), "error", err)
					e.peerFailed()
					continue
				}
			}
			batch.add(e, Chunk{Ref: e.ref, Seal: &Seal{Log: e.seal.Log, Bytes: e.seal.Bytes, Packed: e.packed}})
		}
		if !c.sendBatch(ctx, peer, &batch) {
			return
		}
		for _, e := range batch.entries {
			c.markReplicated(e, peer)
		}
	}
}

// tellKnown lets peers forget what they keep in case that this node dies.
func (c *Replicator) notifyRegistered(ctx context.Context, ended []*entry) {
	groups := make(map[fsm.NodeID]*batch)
	var claimed []*entry
	defer func() { c.release(claimed...) }()
	for _, e := range ended {
		if e.doneAt.IsZero() || e.peerNotified || !c.claim(e) {
			continue
		}
		claimed = append(claimed, e)
		e.peerNotified = true // if it gets lost, the peer finds out by itself
		if e.peer == "" {
			continue
		}
		if groups[e.peer] == nil {
			groups[e.peer] = &batch{}
		}
		groups[e.peer].add(e, Chunk{Ref: e.ref, Known: true})
	}
	for peer, b := range groups {
		if _, err := c.cfg.Peers.Tell(ctx, peer, b.chunks); err != nil {
			c.cfg.Log.Debug("tell another node of sealed logs", "node", peer, "error", err)
		}
	}
}
