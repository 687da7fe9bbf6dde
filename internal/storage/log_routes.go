package storage

import (
	"context"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/logindex"
)

// copiesPath is the route of copies.Replicator, which has its own binary encoding.
const copiesPath = "/node/v1/copies"

// logChunkTimeout limits one request with log chunks, so that a slow node does not delay replication to the others.
const logChunkTimeout = 10 * time.Second

func copiesURL(node fsm.NodeID) string { return "http://" + string(node) + copiesPath }

// RegisterLogRoutes serves the route that receives replicas of logs.
func (s *Storage) RegisterLogRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST "+copiesPath, func(w http.ResponseWriter, r *http.Request) {
		// Small sealed logs arrive here, and each would extend the handoff. A request with a query only reads a replica.
		if s.closed.Load() && r.URL.RawQuery == "" {
			peer.WriteError(w, errLeaving)
			return
		}
		s.LogReplicator.ServeHTTP(w, r)
	})
}

func (s *Storage) registerSealedLogs(ctx context.Context, seals []fsm.SealLog) ([]error, error) {
	return logindex.Record(ctx, s.deps.Peers, seals)
}
