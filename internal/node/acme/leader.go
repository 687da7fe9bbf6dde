package acme

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// storageCall reads or changes the shared storage, on the leader.
var storageCall = peer.Call[request, response]{Path: "/node/v1/acme"}

// request is a call to the leader: a change if one is set, and otherwise a read.
type request struct {
	Read string        `json:"read,omitempty"` // a key; the response has that file, or the files below that directory
	File *fsm.ACMEFile `json:"file,omitempty"`
	Lock *fsm.LockACME `json:"lock,omitempty"`
}

type response struct {
	Files  []fsm.ACMEFile `json:"files,omitempty"`
	Locked bool           `json:"locked,omitempty"` // another owner holds the lock
	Error  string         `json:"error,omitempty"`
}

// Leader serves the shared storage to the nodes. Every node has one, even without ACME, because any node can lead.
type Leader struct {
	// State returns the latest state, or an error if this node is not the leader.
	State   func(context.Context) (*fsm.State, error)
	Propose func(context.Context, fsm.Command) (fsm.Result, error)
}

// Register serves the storage on mux. After any error the caller tries again, at the current leader.
func (l Leader) Register(mux *http.ServeMux) {
	storageCall.Handle(mux, func(ctx context.Context, in request) (response, error) {
		out, err := l.handle(ctx, in)
		if err != nil {
			return out, peer.Errorf(http.StatusServiceUnavailable, "%s", err)
		}
		return out, nil
	})
}

func (l Leader) handle(ctx context.Context, in request) (response, error) {
	state, err := l.State(ctx)
	command := fsm.Command{SetACMEFile: in.File, LockACME: in.Lock}
	switch {
	case err != nil:
		return response{}, err
	case in.File == nil && in.Lock == nil:
		return response{Files: state.ACMEFiles(in.Read)}, nil
	case state.Version() < fsm.MinStateVersion(command):
		return response{Error: "ACME is available once all nodes are upgraded"}, nil
	case in.Lock != nil && state.ACMELockedByOther(in.Lock, time.Now()):
		return response{Locked: true}, nil // nodes that wait for a lock add no entries to the Raft log
	}
	result, err := l.Propose(ctx, command)
	if result.Err != nil {
		err = result.Err
	}
	switch {
	case errors.Is(err, fsm.ErrACMELocked):
		return response{Locked: true}, nil
	case errors.Is(err, fsm.ErrInvalid):
		return response{Error: err.Error()}, nil
	}
	return response{}, err
}
