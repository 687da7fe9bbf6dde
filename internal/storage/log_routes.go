package storage

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// copiesPath is the route of copies.Replicator, which has its own binary encoding.
const copiesPath = "/node/v1/copies"

// logChunkTimeout limits one request with log chunks, so that a slow node does not delay replication to the others.
const logChunkTimeout = 10 * time.Second

func copiesURL(node fsm.NodeID) string { return "http://" + string(node) + copiesPath }

// sealsCall records sealed logs in the state, on the leader. The response has one result for each log.
var sealsCall = peer.Call[[]fsm.SealLog, []sealResult]{Path: "/node/v1/seals"}

type sealResult string

const (
	sealRecorded sealResult = "entered"
	sealEarly    sealResult = "early"   // the attempt has not ended yet
	sealRejected sealResult = "refused" // the attempt is no longer in the state
)

// RegisterLogRoutes serves the routes that receive replicas of logs and record sealed logs.
func (s *Storage) RegisterLogRoutes(
	mux *http.ServeMux, propose func(context.Context, []fsm.Command) ([]fsm.Result, error),
) {
	mux.HandleFunc("POST "+copiesPath, func(w http.ResponseWriter, r *http.Request) {
		// Small sealed logs arrive here, and each would extend the handoff. A request with a query only reads a replica.
		if s.closed.Load() && r.URL.RawQuery == "" {
			peer.WriteError(w, errLeaving)
			return
		}
		s.LogReplicator.ServeHTTP(w, r)
	})
	sealsCall.Handle(mux, func(ctx context.Context, seals []fsm.SealLog) ([]sealResult, error) {
		commands := make([]fsm.Command, len(seals))
		for i := range seals {
			commands[i].SealLog = &seals[i]
		}
		results, err := propose(ctx, commands)
		response := make([]sealResult, len(results))
		for i, result := range results {
			switch {
			case result.Err == nil:
				response[i] = sealRecorded
			case errors.Is(result.Err, fsm.ErrNotEnded):
				response[i] = sealEarly
			default:
				response[i] = sealRejected
			}
		}
		return response, err
	})
}

// registerSealedLogs asks the leader to record sealed logs. It returns one result for each log: nil,
// [fsm.ErrNotEnded] or [fsm.ErrStale].
func (s *Storage) registerSealedLogs(ctx context.Context, seals []fsm.SealLog) ([]error, error) {
	results, err := sealsCall.OnLeader(ctx, s.deps.Peers, seals)
	if err != nil {
		return nil, err
	}
	if len(results) != len(seals) {
		return nil, fmt.Errorf("register sealed logs: the leader returned %d results for %d logs", len(results), len(seals))
	}
	errs := make([]error, len(seals))
	for i, result := range results {
		switch result {
		case sealRecorded:
		case sealEarly:
			errs[i] = fsm.ErrNotEnded
		default:
			errs[i] = fsm.ErrStale
		}
	}
	return errs, nil
}
