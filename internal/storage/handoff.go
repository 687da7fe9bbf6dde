package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

const (
	// handoffCopies is the number of copies that a file should have on the remaining nodes. One is required.
	handoffCopies = 2
	// handoffConcurrency limits the transfers in progress.
	handoffConcurrency = 4
	// movedBatch limits the blobs in one message to the leader.
	movedBatch = 2048
)

// Handoff copies a leaving node's files to the nodes that stay. It works from the files on disk, because the replicated
// state does not refer to all of them.
//
// Invariant: a copy counts only if it is in the bucket, or in the inventory of a node that is not leaving. A node stops
// serving its inventory before it lists its own files. If it leaves later, it therefore hands off that copy too.
type Handoff struct {
	storage    *Storage
	replicator Replicator
	stores     []HandoffStore
	leaving    atomic.Bool
	recording  sync.Mutex // serializes the leader's updates of holders
}

// HandoffStore is a store whose files a leaving node must hand off.
type HandoffStore struct {
	Name  string // plural noun; identifies the store between nodes and in messages
	Files *blob.Store
	// Send copies a file to the same store on another node.
	Send func(ctx context.Context, digest string, to fsm.NodeID) error

	kind fsm.BlobKind // empty if the state records no holders
}

// NewHandoff returns the handoff of the blob stores and of the given other stores. It shares replicator's rate limit.
func (s *Storage) NewHandoff(replicator Replicator, others ...HandoffStore) *Handoff {
	store := func(name string, kind fsm.BlobKind) HandoffStore {
		send := func(ctx context.Context, digest string, to fsm.NodeID) error {
			return replicator.Give(ctx, kind, digest, to)
		}
		return HandoffStore{Name: name, Files: replicator.stores[kind].Store, Send: send, kind: kind}
	}
	// If room is short, earlier stores get it first.
	return &Handoff{storage: s, replicator: replicator, stores: append(slices.Clone(others),
		store("bundles", fsm.BlobBundle), store("logs", fsm.BlobLog), store("artifacts and caches", fsm.BlobArchive))}
}

// Begin marks this node as leaving until Cancel is called. It returns false if the node is already leaving.
func (h *Handoff) Begin() bool { return h.leaving.CompareAndSwap(false, true) }

// Cancel undoes Begin.
func (h *Handoff) Cancel() { h.leaving.Store(false) }

// CheckSuccessor returns an error unless some other node is available and is not leaving.
func (h *Handoff) CheckSuccessor(ctx context.Context) error {
	staying, problems := h.inventories(ctx, h.stores[0])
	if len(staying) == 0 {
		return fmt.Errorf("no other node can take over its files (%s)", describeProblems(problems))
	}
	return nil
}

// Run hands off all files and returns the number that have no other copy. Unless force is set, it returns an error as
// soon as it finds such a file. Call Begin first.
func (h *Handoff) Run(ctx context.Context, force bool, report func(api.LeaveProgress)) (lost int, err error) {
	moves := make([]*storeMove, len(h.stores))
	for i, store := range h.stores {
		moves[i] = &storeMove{Handoff: h, store: store, report: report, tried: map[transfer]error{}, inBucket: map[string]bool{}}
	}
	// All first copies are made before any second copy, which could take their room.
	for copies := 1; copies <= handoffCopies; copies++ {
		for _, m := range moves {
			if err := m.replicate(ctx, copies, force); err != nil {
				return 0, err
			}
		}
	}
	for _, m := range moves {
		lost += len(m.plan.stranded)
		if err := m.record(ctx); err != nil && (!force || ctx.Err() != nil) {
			return 0, fmt.Errorf("record the new holders of its %s: %w", m.store.Name, err)
		}
	}
	return lost, nil
}

// inventories returns the inventory of each node that stays, and the reason why each other available node has none.
func (h *Handoff) inventories(ctx context.Context, store HandoffStore) (map[fsm.NodeID]peer.Inventory, []string) {
	staying := make(map[fsm.NodeID]peer.Inventory)
	var problems []string
	for _, id := range h.storage.deps.Peers.Available() {
		inventory, err := h.storage.deps.Peers.Inventory(ctx, id, store.Name)
		if err != nil {
			problems = append(problems, fmt.Sprintf("node %s: %s", h.nodeName(id), err))
			continue
		}
		staying[id] = inventory
	}
	return staying, problems
}

func (h *Handoff) nodeName(id fsm.NodeID) string {
	for _, m := range h.storage.deps.Cluster.Members() {
		if m.ID == string(id) {
			return m.Offer.Name
		}
	}
	return string(id)
}

func describeProblems(problems []string) string {
	if len(problems) == 0 {
		return "no other node is alive"
	}
	return strings.Join(problems, "; ")
}

// storeMove is the state of one store's handoff.
type storeMove struct {
	*Handoff
	store  HandoffStore
	report func(api.LeaveProgress)
	plan   handoffPlan // the latest

	mu       sync.Mutex
	tried    map[transfer]error // a transfer is never repeated, so that the handoff ends
	inBucket map[string]bool    // by digest; false if the upload failed
}

// replicate copies files until each has the given number of copies or no node can take it. Its last round makes no
// copies, so the result is always confirmed by new inventories.
func (m *storeMove) replicate(ctx context.Context, copies int, force bool) error {
	for {
		files, err := m.store.Files.List()
		if err != nil {
			return err
		}
		slices.Reverse(files) // most recently used first
		m.upload(ctx, files)
		files = slices.DeleteFunc(files, func(f blob.Info) bool { return m.inBucket[f.Digest] })
		staying, problems := m.inventories(ctx, m.store)
		if err := ctx.Err(); err != nil {
			return err
		}
		m.plan = planHandoff(files, staying, m.tried, copies)
		if len(m.plan.stranded) > 0 && !force {
			return m.explain(staying, problems)
		}
		if len(m.plan.transfers) == 0 {
			return nil
		}
		m.forEach(ctx, m.plan.transfers, func(t transfer) {
			err := m.store.Send(ctx, t.digest, t.to)
			m.mu.Lock()
			defer m.mu.Unlock()
			m.tried[t] = err
		})
	}
}

// upload stores the files in the bucket unless they are there already. It does nothing if no other node could read them
// from there. Files that fail to upload are copied to nodes instead.
func (m *storeMove) upload(ctx context.Context, files []blob.Info) {
	b := m.replicator.stores[m.store.kind].bucket
	isOther := func(id fsm.NodeID) bool { return id != m.storage.self() }
	if b == nil || !slices.ContainsFunc(b.uploaders(m.storage.deps.Cluster), isOther) {
		return
	}
	var transfers []transfer
	for _, f := range files {
		if _, checked := m.inBucket[f.Digest]; !checked {
			transfers = append(transfers, transfer{f.Digest, f.Size, b.Holder()})
		}
	}
	m.forEach(ctx, transfers, func(t transfer) {
		stored, err := b.Has(ctx, m.store.kind, t.digest)
		if err == nil && !stored {
			err = m.store.Send(ctx, t.digest, t.to)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.inBucket[t.digest] = err == nil
	})
}

// forEach calls do for each transfer, several at a time, and reports the progress.
func (m *storeMove) forEach(ctx context.Context, transfers []transfer, do func(transfer)) {
	if len(transfers) == 0 {
		return
	}
	progress := api.LeaveProgress{Phase: api.LeaveCopying, Store: m.store.Name, Files: len(transfers)}
	for _, t := range transfers {
		progress.Bytes += t.size
	}
	m.report(progress)
	var g errgroup.Group
	g.SetLimit(handoffConcurrency)
	for _, t := range transfers {
		if ctx.Err() != nil {
			break
		}
		g.Go(func() error {
			do(t)
			m.mu.Lock()
			defer m.mu.Unlock()
			progress.FilesCopied++
			progress.BytesCopied += t.size
			m.report(progress)
			return nil
		})
	}
	_ = g.Wait() // do records its own errors
}

// explain returns the error for files that no node can take.
func (m *storeMove) explain(staying map[fsm.NodeID]peer.Inventory, problems []string) error {
	var size int64
	for _, f := range m.plan.stranded {
		size += f.Size
	}
	first := m.plan.stranded[0]
	for _, id := range slices.Sorted(maps.Keys(staying)) {
		err, tried := m.tried[transfer{first.Digest, first.Size, id}]
		switch {
		case !tried:
			err = fmt.Errorf("room for only %s; free disk space there, or raise its budget", mebibytes(staying[id].Room))
		case err == nil:
			err = errors.New("it evicted a copy")
		}
		problems = append(problems, fmt.Sprintf("node %s: %s", m.nodeName(id), err))
	}
	return fmt.Errorf("%d of its %s (%s) cannot be copied to another node (%s)",
		len(m.plan.stranded), m.store.Name, mebibytes(size), describeProblems(problems))
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }

// record sends the new holders to the leader.
func (m *storeMove) record(ctx context.Context) error {
	if m.store.kind == "" {
		return nil
	}
	holders := m.plan.holders
	for digest, stored := range m.inBucket {
		if stored {
			holders[digest] = []fsm.NodeID{m.storage.deps.Bucket.Holder()}
		}
	}
	for digests := range slices.Chunk(slices.Collect(maps.Keys(holders)), movedBatch) {
		moved := peer.MovedBlobs{From: m.storage.self(), Store: m.store.kind, Holders: map[string][]fsm.NodeID{}}
		for _, digest := range digests {
			moved.Holders[digest] = holders[digest]
		}
		if err := m.storage.deps.Peers.RecordMovedBlobs(ctx, moved); err != nil {
			return err
		}
	}
	return nil
}
