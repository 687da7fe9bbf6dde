package gateway

// This file has the leader's side of a worker's life: its join, and its removal from the state.

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

func (g *Gateway) join(ctx context.Context, request tunnel.JoinRequest) (tunnel.Welcome, error) {
	presented := tunnel.Token{Secret: request.Secret}
	caller := tunnel.Caller{Key: callerOf(ctx).Key, Token: presented.ID()}
	switch {
	case len(caller.Key) != ed25519.PublicKeySize:
		return tunnel.Welcome{}, peer.Errorf(http.StatusBadRequest, "a worker requires an Ed25519 key")
	case !g.Leading():
		return tunnel.Welcome{}, errNotLeader
	}

	token, err := permit.Join(g.State(), caller.ID(), caller.Token, presented.Digest(), time.Now())
	if sender := callerOf(ctx); sender.Token == caller.Token || sender.FormerToken == caller.Token {
		token, err = permit.Rejoin(g.State(), caller.ID(), caller.Token, presented.Digest())
	}

	if err == nil && token.SingleUse && token.UsedBy == "" {
		use := &fsm.ChangeWorkerToken{Use: caller.Token, Worker: caller.ID()}
		if _, err = g.Propose(ctx, fsm.Command{ChangeWorkerToken: use}); errors.Is(err, fsm.ErrInvalid) {
			err = fmt.Errorf("%w: another worker has just used its single-use token", permit.ErrRevoked)
		}
	}
	if err != nil {
		return tunnel.Welcome{}, g.refusal(ctx, err)
	}
	return g.welcome(caller, token)
}

func (g *Gateway) leave(ctx context.Context, _ peer.None) (peer.None, error) {
	w, err := g.admit(ctx, callerOf(ctx))
	n, ok := g.State().Node(w.ID)
	if err == nil && ok && (n.Spent() || n.DrainedBy == fsm.ByCluster) { // otherwise a restart would undo an admin's drain
		_, err = g.Propose(ctx, fsm.Command{RemoveNode: &fsm.RemoveNode{Node: w.ID}})
	}
	return peer.None{}, err
}

// Restarting reports whether a worker has told this leader that it keeps its jobs running until its next start. It
// replaces the probe of a host, which cannot reach a worker.
func (g *Gateway) Restarting(id fsm.NodeID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.restarts[id]
}

// forgetAfter is how long a worker without a stream stays in the state. It can still return later.
const forgetAfter = 5 * time.Minute

// Lead removes the workers that have vanished, until ctx is done. Call it while this node is the leader.
func (g *Gateway) Lead(ctx context.Context) error {
	ticker := time.NewTicker(forgetAfter / 20)
	defer ticker.Stop()
	absent := make(map[fsm.NodeID]time.Time)
	for {
		g.countWorkers()
		select {
		case <-ctx.Done():
			g.mu.Lock()
			defer g.mu.Unlock()
			clear(g.restarts)
			return nil
		case <-ticker.C:
		}
		absent = g.absentWorkers(absent, time.Now())
		for id, since := range absent {
			if n, ok := g.State().Node(id); !ok || n.Placed > 0 || time.Since(since) < forgetAfter {
				continue
			}
			if _, err := g.Propose(ctx, fsm.Command{RemoveNode: &fsm.RemoveNode{Node: id}}); err != nil {
				g.Log.Debug("cannot remove a vanished worker; retrying", "worker", id, "error", err)
			}
		}
	}
}

// absentWorkers returns the workers without a stream, and since when. earlier is its last result. It omits those that an
// admin has drained, because their records hold the drain.
func (g *Gateway) absentWorkers(earlier map[fsm.NodeID]time.Time, now time.Time) map[fsm.NodeID]time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	absent := make(map[fsm.NodeID]time.Time)
	for n := range g.State().Nodes() {
		if n.Worker == nil || g.streams[n.ID] != nil || n.Drained && n.DrainedBy != fsm.ByCluster {
			continue
		}
		absent[n.ID] = now
		if since, ok := earlier[n.ID]; ok {
			absent[n.ID] = since
		}
	}
	maps.DeleteFunc(g.restarts, func(id fsm.NodeID, _ bool) bool {
		_, exists := g.State().Node(id)
		return !exists
	})
	return absent
}
