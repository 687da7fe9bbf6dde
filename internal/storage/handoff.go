package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/storage/replication"
)

const (
	// handoffConcurrency limits the transfers in progress.
	handoffConcurrency = 4
	// movedBatch limits the blobs in one message to the leader.
	movedBatch = 2048
	// verifyBatch limits the blobs that another node reads for one request.
	verifyBatch = 64
)

// A handoff copies a leaving node's files to the nodes that stay. It works from the files on disk, because the
// replicated state does not refer to all of them. Each file needs one copy, and should get two.
//
// Invariant: a copy counts only if it is in the bucket, or in the inventory of a node that is not leaving. A node stops
// serving its inventory before it lists its own files. If it leaves later, it therefore hands off that copy too.
// If a file has only one such copy on a node, that node has checked its digest.

// handoffOrder is the order in which the stores get room on other nodes.
var handoffOrder = []fsm.BlobKind{replication.Segment, fsm.BlobBundle, fsm.BlobLog, fsm.BlobArchive}

// BeginLeave marks this node as leaving until CancelLeave is called. It returns false if the node is already leaving.
func (s *Storage) BeginLeave() bool { return s.leaving.CompareAndSwap(false, true) }

// CancelLeave undoes BeginLeave and HandOff.
func (s *Storage) CancelLeave() {
	s.closed.Store(false)
	s.leaving.Store(false)
}

// CheckSuccessor returns an error unless some other node is available and is not leaving.
func (s *Storage) CheckSuccessor(ctx context.Context) error {
	staying, problems := s.inventories(ctx, handoffOrder[0])
	if len(staying) == 0 {
		return fmt.Errorf("no other node can take over its files (%s)", describeProblems(problems))
	}
	return nil
}

// HandOff copies all files to other nodes, and returns the number that have no other copy. Unless force is set, it
// returns an error as soon as it finds such a file. Call BeginLeave first.
func (s *Storage) HandOff(ctx context.Context, force bool, report func(api.LeaveProgress)) (lost int, err error) {
	s.closed.Store(true)
	var moves []*storeMove
	for _, kind := range handoffOrder {
		moves = append(moves, &storeMove{
			Storage: s, store: s.stores()[kind], report: report,
			tried: map[replication.Replica]error{}, inBucket: map[string]bool{},
		})
	}
	// All first copies are made before any second copy, which could take their room.
	for copies := 1; copies <= replication.Copies; copies++ {
		for _, m := range moves {
			if err := m.replicate(ctx, copies, force); err != nil {
				return 0, err
			}
		}
	}

	for _, m := range moves {
		if err := m.verifyLastCopies(ctx, force); err != nil {
			return 0, err
		}
	}

	for _, m := range moves {
		lost += len(m.plan.stranded)
		if err := m.record(ctx); err != nil && (!force || ctx.Err() != nil) {
			return 0, fmt.Errorf("record the new holders of its %s: %w", kinds[m.store.kind].name, err)
		}
	}
	return lost, nil
}

// inventories returns the inventory of each node that stays, and the reason why each other available node has none.
func (s *Storage) inventories(ctx context.Context, kind fsm.BlobKind) (map[fsm.NodeID]inventory, []string) {
	staying := make(map[fsm.NodeID]inventory)
	var problems []string
	for _, id := range s.deps.Peers.Available() {
		list, err := s.inventoryOf(ctx, id, kind)
		if err != nil {
			problems = append(problems, fmt.Sprintf("node %s: %s", s.nodeName(id), err))
			continue
		}
		staying[id] = list
	}
	return staying, problems
}

func (s *Storage) nodeName(id fsm.NodeID) string {
	for _, m := range s.deps.Cluster.Members() {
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
	*Storage
	store  Store
	report func(api.LeaveProgress)
	plan   handoffPlan // the latest

	mu       sync.Mutex
	tried    map[replication.Replica]error // a transfer is never repeated, so that the handoff ends
	inBucket map[string]bool               // by digest; false if the upload failed
}

// replicate copies files until each has the given number of copies or no node can take it. Its last round makes no
// copies, so the result is always confirmed by new inventories.
func (m *storeMove) replicate(ctx context.Context, copies int, force bool) error {
	for {
		files, err := m.store.List()
		if err != nil {
			return err
		}
		slices.Reverse(files) // most recently used first
		m.upload(ctx, files)
		files = slices.DeleteFunc(files, func(f blob.Info) bool { return m.inBucket[f.Digest] })
		staying, problems := m.inventories(ctx, m.store.kind)
		if err := ctx.Err(); err != nil {
			return err
		}
		m.plan = planHandoff(m.store.kind, files, staying, m.tried, copies)
		if len(m.plan.stranded) > 0 && !force {
			return m.explain(staying, problems)
		}
		if len(m.plan.transfers) == 0 {
			return nil
		}
		m.forEach(ctx, m.plan.transfers, func(t transfer) {
			err := m.resend(ctx, t.Store, t.Digest, t.Node)
			m.mu.Lock()
			defer m.mu.Unlock()
			m.tried[t.Replica] = err
		})
	}
}

// verifyLastCopies has the other nodes verify the files that will have no second copy, and replaces the corrupt ones.
func (m *storeMove) verifyLastCopies(ctx context.Context, force bool) error {
	unverified := make(map[fsm.NodeID][]string)
	for digest, holders := range m.plan.holders {
		err, tried := m.tried[fileOf(m.store.kind, blob.Info{Digest: digest}).On(holders[0])]
		wasSent := tried && err == nil
		if len(holders) == 1 && !wasSent {
			unverified[holders[0]] = append(unverified[holders[0]], digest)
		}
	}
	if len(unverified) == 0 {
		return nil
	}

	for node, digests := range unverified {
		if err := m.verifyOn(ctx, node, m.store.kind, digests); err != nil && !force {
			return fmt.Errorf("verify the %s on node %s: %w", kinds[m.store.kind].name, m.nodeName(node), err)
		}
	}
	return m.replicate(ctx, 1, force)
}

// upload stores the files in the bucket unless they are there already. It does nothing if no other node could read them
// from there. Files that fail to upload are copied to nodes instead.
func (m *storeMove) upload(ctx context.Context, files []blob.Info) {
	b := m.store.bucket
	isOther := func(id fsm.NodeID) bool { return id != m.self() }
	if b == nil || !slices.ContainsFunc(m.members().Uploaders, isOther) {
		return
	}
	var transfers []transfer
	for _, f := range files {
		if _, checked := m.inBucket[f.Digest]; !checked {
			transfers = append(transfers, transfer{fileOf(m.store.kind, f).On(b.Holder()), f.Size})
		}
	}
	m.forEach(ctx, transfers, func(t transfer) {
		stored, err := b.Has(ctx, m.store.kind, t.Digest)
		if err == nil && !stored {
			err = m.resend(ctx, t.Store, t.Digest, t.Node)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.inBucket[t.Digest] = err == nil
	})
}

// forEach calls do for each transfer, several at a time, and reports the progress.
func (m *storeMove) forEach(ctx context.Context, transfers []transfer, do func(transfer)) {
	if len(transfers) == 0 {
		return
	}
	progress := api.LeaveProgress{Phase: api.LeaveCopying, Store: kinds[m.store.kind].name, Files: len(transfers)}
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
func (m *storeMove) explain(staying map[fsm.NodeID]inventory, problems []string) error {
	var size int64
	for _, f := range m.plan.stranded {
		size += f.Size
	}
	first := m.plan.stranded[0]
	for _, id := range slices.Sorted(maps.Keys(staying)) {
		err, tried := m.tried[fileOf(m.store.kind, first).On(id)]
		switch {
		case !tried:
			err = fmt.Errorf("room for only %s; free disk space there, or raise its budget",
				display.Bytes(staying[id].Room))
		case err == nil:
			err = errors.New("it evicted a copy")
		}
		problems = append(problems, fmt.Sprintf("node %s: %s", m.nodeName(id), err))
	}
	return fmt.Errorf("%d of its %s (%s) cannot be copied to another node (%s)",
		len(m.plan.stranded), kinds[m.store.kind].name, display.Bytes(size), describeProblems(problems))
}

// record sends the new holders to the leader.
func (m *storeMove) record(ctx context.Context) error {
	if m.store.kind == replication.Segment {
		return nil
	}
	holders := m.plan.holders
	for digest, stored := range m.inBucket {
		if stored {
			holders[digest] = []fsm.NodeID{m.deps.Bucket.Holder()}
		}
	}
	for digests := range slices.Chunk(slices.Collect(maps.Keys(holders)), movedBatch) {
		moved := movedBlobs{From: m.self(), Store: m.store.kind, Holders: map[string][]fsm.NodeID{}}
		for _, digest := range digests {
			moved.Holders[digest] = holders[digest]
		}
		if _, err := movedCall.OnLeader(ctx, m.deps.Peers, moved); err != nil {
			return err
		}
	}
	return nil
}
