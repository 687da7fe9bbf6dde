package storage

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// The calls that a leaving node makes.
var (
	// inventoryCall lists the store with the given name. Its timeout is short, because a leave makes many in sequence.
	inventoryCall = peer.Call[string, inventory]{Path: "/node/v1/handoff/inventory", Timeout: 30 * time.Second, Limit: 1 << 30}
	// verifyCall makes a node delete those of the requested files that are corrupt.
	verifyCall = peer.Call[heldRequest, peer.None]{Path: "/node/v1/handoff/verify", Timeout: 30 * time.Minute}
	// movedCall makes the leader update the holders in the replicated state.
	movedCall = peer.Call[movedBlobs, peer.None]{Path: "/node/v1/handoff/moved"}
)

// inventory lists the files in one of a node's stores.
type inventory struct {
	Digests []string `json:"digests"`
	Room    int64    `json:"room"` // bytes that the store can accept without evicting files
}

// movedBlobs tells the leader where the blobs of a leaving node are now.
type movedBlobs struct {
	From    fsm.NodeID              `json:"from"`
	Store   fsm.BlobKind            `json:"store"`
	Holders map[string][]fsm.NodeID `json:"holders"` // by digest
}

// inventoryOf requests the inventory of another node. It uses a new connection: after a network fault, a pooled one
// can be open on this side only, and the leave would wait for its timeout.
func (s *Storage) inventoryOf(ctx context.Context, node fsm.NodeID, kind fsm.BlobKind) (inventory, error) {
	list, err := inventoryCall.On(ctx, s.deps.Peers.Unpooled(), node, kinds[kind].name)
	switch {
	case errors.Is(err, peer.ErrConflict):
		err = errors.New("it is leaving too")
	case peer.IsUnknownRoute(err):
		err = errors.New("its version of narwhal cannot take over files; upgrade it")
	}
	return list, err
}

func (s *Storage) inventory(_ context.Context, name string) (list inventory, _ error) {
	for kind, store := range s.stores() {
		if kinds[kind].name != name {
			continue
		}
		files, err := store.List()
		if err != nil {
			return list, err
		}
		if s.leaving.Load() { // checked after the listing, so that this node's own handoff includes every listed file
			return list, errLeaving
		}
		_, budget := store.Size()
		for _, f := range files {
			list.Digests = append(list.Digests, f.Digest)
			budget -= blob.DiskUsage(f.Size)
		}
		list.Room = max(0, min(budget, s.spaceBelow(s.cfg.Watermarks.High)))
		return list, nil
	}
	return list, peer.ErrNotFound
}

// verifyOn makes another node delete its corrupt copies of some files. A node of an earlier release does nothing.
func (s *Storage) verifyOn(ctx context.Context, node fsm.NodeID, kind fsm.BlobKind, digests []string) error {
	for batch := range slices.Chunk(digests, verifyBatch) {
		_, err := verifyCall.On(ctx, s.deps.Peers.WithoutHeaderTimeout().Unpooled(), node, heldRequest{kind, batch})
		if peer.IsUnknownRoute(err) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Storage) verifyFiles(ctx context.Context, r heldRequest) (peer.None, error) {
	store, ok := s.stores()[r.Kind.Store()]
	if !ok {
		return peer.None{}, peer.ErrNotFound
	}

	for _, digest := range r.Digests {
		err := store.Verify(ctx, digest, -1)
		if err != nil && !errors.Is(err, blob.ErrCorrupt) && !errors.Is(err, blob.ErrNotFound) {
			return peer.None{}, err
		}
	}
	return peer.None{}, nil
}

// recordMoved replaces a leaving node in the holders of its blobs. It works only on the leader.
func (s *Storage) recordMoved(ctx context.Context, moved movedBlobs) (peer.None, error) {
	s.recording.Lock()
	defer s.recording.Unlock()
	err := s.deps.Cluster.VerifyLeader(ctx)
	if commands := holderUpdates(s.deps.State(), moved); err == nil && len(commands) > 0 {
		err = s.deps.Propose(ctx, commands)
	}
	if err != nil {
		err = peer.Errorf(http.StatusServiceUnavailable, "%s", err)
	}
	return peer.None{}, err
}

// holderUpdates returns the commands that record the new holders of moved blobs.
func holderUpdates(state *fsm.State, moved movedBlobs) (commands []fsm.Command) {
	for ref, b := range state.Blobs() {
		confirmed := moved.Holders[b.Digest]
		if ref.Kind.Store() != moved.Store || len(confirmed) == 0 {
			continue
		}
		if holders := replication.AfterMove(b.Holders, moved.From, confirmed); !slices.Equal(holders, b.Holders) {
			commands = append(commands, fsm.Command{
				RehomeBlob: &fsm.SetBlobHolders{Ref: ref, Digest: b.Digest, Holders: holders},
			})
		}
	}
	return commands
}
