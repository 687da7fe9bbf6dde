// Package logindex lets every node record its sealed logs in the leader's state.
//
// Start reading at [Record], and then [Register].
package logindex

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// sealsCall records sealed logs in the state, on the leader. The response has one result for each log.
var sealsCall = peer.Call[[]fsm.SealLog, []sealResult]{Path: "/node/v1/seals"}

type sealResult string

const (
	sealRecorded sealResult = "entered"
	sealEarly    sealResult = "early"   // the attempt has not ended yet
	sealRejected sealResult = "refused" // the attempt is no longer in the state
)

// Register adds the leader's route to mux.
func Register(mux *http.ServeMux, propose func(context.Context, []fsm.Command) ([]fsm.Result, error)) {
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

// Record asks the leader to record sealed logs. It returns one result for each log: nil,
// [fsm.ErrNotEnded] or [fsm.ErrStale].
func Record(ctx context.Context, peers *peer.Client, seals []fsm.SealLog) ([]error, error) {
	results, err := sealsCall.OnLeader(ctx, peers, seals)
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
