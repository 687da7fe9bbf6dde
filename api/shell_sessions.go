package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/peer"
)

// ShellSessionsPath is the peer route on which the leader records the start and end of shell sessions, by POST.
const ShellSessionsPath = nodePrefix + "/visits"

var shellSessionCall = peer.Call[fsm.RecordShellSession, peer.None]{Path: ShellSessionsPath}

// recordTimeout limits recordSession. It allows time for an election.
const recordTimeout = 15 * time.Second

// recordSession records the start or end of a shell session through the leader, and retries if the leader changes.
func (h *shellHandler) recordSession(ctx context.Context, session fsm.RecordShellSession) error {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	for {
		leader, ok := h.router.awaitLeader(ctx)
		if !ok {
			return ErrNotLeader
		}
		var err error
		if leader.ID == h.cluster.Self() {
			_, err = h.proposer.Propose(ctx, fsm.Command{NoteVisit: &session})
		} else {
			err = h.sendSession(ctx, leader.ID, session)
		}
		if !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUncertain) {
			return err
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

func (h *shellHandler) sendSession(ctx context.Context, leader fsm.NodeID, session fsm.RecordShellSession) error {
	_, err := shellSessionCall.On(ctx, h.peers.transport, leader, session)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, peer.ErrConflict):
		return fsm.ErrNotRunning
	case errors.Is(err, peer.ErrNoResponse):
		return fmt.Errorf("%w: %w", ErrUncertain, err)
	}
	return fmt.Errorf("%w: %w", ErrNotLeader, err)
}

func (h *shellHandler) serveRecordSession(ctx context.Context, session fsm.RecordShellSession) (peer.None, error) {
	_, err := h.proposer.Propose(ctx, fsm.Command{NoteVisit: &session})
	if errors.Is(err, fsm.ErrNotRunning) || errors.Is(err, fsm.ErrStale) || errors.Is(err, fsm.ErrUnknownJob) {
		err = problem(http.StatusConflict, CodeConflict, "%s", err)
	}
	return peer.None{}, err
}

// withShellSessions merges the shell sessions of a build into its timeline.
func withShellSessions(s *fsm.State, b *fsm.Build, events []TimelineEvent) []TimelineEvent {
	for _, e := range s.ShellSessions(b) {
		v := TimelineEvent{Index: e.Index, Term: e.Term, At: e.At, What: "entered", Attempt: e.N, By: e.By}
		if e.Did == fsm.AuditShellClosed {
			v.What, v.Reason = "left", "after "+e.Stayed.String()
		}
		if id, err := fsm.ParseJobID(e.On); err == nil {
			v.Job = &id
			if j, ok := s.Job(id); ok {
				v.Name = j.Name
			}
		}
		events = append(events, v)
	}
	slices.SortStableFunc(events, func(a, b TimelineEvent) int { return cmp.Compare(a.Index, b.Index) })
	return events
}
