package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// ShellSessionsPath is the peer route on which the leader records the start and end of shell sessions, by POST.
const ShellSessionsPath = nodePrefix + "/visits"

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
	data, err := json.Marshal(session)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+string(leader)+ShellSessionsPath,
		bytes.NewReader(data))
	if err != nil {
		return err
	}
	resp, err := h.peers.roundTrip(leader, req)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUncertain, err)
	}
	defer func() { _ = resp.Body.Close() }()
	switch resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusConflict:
		return fsm.ErrNotRunning
	default:
		return fmt.Errorf("%w: unexpected response %s", ErrNotLeader, resp.Status)
	}
}

// serveRecordSession serves ShellSessionsPath.
func (h *shellHandler) serveRecordSession(w http.ResponseWriter, r *http.Request) {
	var session fsm.RecordShellSession
	if err := json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&session); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	_, err := h.proposer.Propose(r.Context(), fsm.Command{NoteVisit: &session})
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, fsm.ErrNotRunning), errors.Is(err, fsm.ErrStale), errors.Is(err, fsm.ErrUnknownJob):
		problem(http.StatusConflict, CodeConflict, "%s", err).write(w)
	default:
		h.writeError(w, err)
	}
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
