package copies

import (
	"context"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// Deprecated: Use [Replicator].
//
//go:fix inline
type Copier = Replicator

// Deprecated: Use [NewReplicator].
//
//go:fix inline
func NewCopier(cfg Config) (*Replicator, error) { return NewReplicator(cfg) }

// Deprecated: Use [Replicator.WaitSealed].
//
//go:fix inline
func (r *Replicator) Settled(ctx context.Context) error { return r.WaitSealed(ctx) }

// Deprecated: Use [Replicator.Receive].
//
//go:fix inline
func (r *Replicator) Take(ctx context.Context, owner fsm.NodeID, chunks []Chunk) (Response, error) {
	return r.Receive(ctx, owner, chunks)
}

// Deprecated: Use [Send].
//
//go:fix inline
func Tell(ctx context.Context, transport http.RoundTripper, self fsm.NodeID, url string, chunks []Chunk) (Response, error) {
	return Send(ctx, transport, self, url, chunks)
}

// Deprecated: Use [ReplicaStore].
//
//go:fix inline
type Shelf = ReplicaStore

// Deprecated: Use [OpenReplicaStore].
//
//go:fix inline
func OpenShelf(dir string) (*ReplicaStore, error) { return OpenReplicaStore(dir) }

// Deprecated: Use [Replica].
//
//go:fix inline
type Copy = Replica

// Deprecated: Use [Response].
//
//go:fix inline
type Answer = Response

// Deprecated: Use [FetchRequest].
//
//go:fix inline
type Want = FetchRequest
