package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// logRetryInterval is the delay before an unavailable log is requested again. Polling is necessary because no event
// signals that another node has created the file or is reachable again.
const logRetryInterval = 250 * time.Millisecond

// LogStatus is the status of a job or attempt in a log stream.
type LogStatus struct {
	Status  fsm.Status `json:"status"`
	Cause   fsm.Cause  `json:"cause,omitempty"`
	Reason  string     `json:"reason,omitempty"`
	Attempt int        `json:"attempt,omitempty"`
	Node    fsm.NodeID `json:"node,omitempty"`
}

// LogLine is a line in a log stream.
type LogLine struct {
	Attempt int       `json:"attempt"`
	Time    time.Time `json:"time"`
	Step    int       `json:"step"`
	Text    string    `json:"text"`           // empty if HTML was requested
	HTML    string    `json:"html,omitempty"` // escaped text, and spans with terminal-to-html classes
	Offset  int64     `json:"offset"`
	// Partial is set if the step paused in the middle of the line. The step's next event continues the line.
	Partial bool `json:"partial,omitempty"`
	// Overwrite is set if HTML replaces the earlier parts of the line, because the text has a carriage return.
	Overwrite bool `json:"overwrite,omitempty"`
	// Command is set if the line is the echo of a command that step CommandStep is about to run.
	Command     bool `json:"command,omitempty"`
	CommandStep int  `json:"command_step,omitempty"`
}

// logStream streams the log of a job to one client.
type logStream struct {
	handler    *streamHandler
	out        *streamWriter
	job        fsm.JobID
	pinned     bool // do not continue with later attempts
	attempt    int  // number of the attempt being streamed or awaited
	offset     int64
	lastStatus LogStatus // the last status sent
	encoder    lineEncoder
}

// resume continues after the last event that the client received. id is ATTEMPT/OFFSET or OFFSET.
func (s *logStream) resume(id string) error {
	if id == "" {
		return nil
	}
	n, offset := s.attempt, id
	if first, second, ok := strings.Cut(id, "/"); ok {
		var err error
		if n, err = strconv.Atoi(first); err != nil || n < 1 {
			return fmt.Errorf("%q: expected ATTEMPT/OFFSET", id)
		}
		offset = second
	}
	at, err := strconv.ParseInt(offset, 10, 64)
	if err != nil || at < 0 {
		return fmt.Errorf("%q: expected ATTEMPT/OFFSET", id)
	}
	if !s.pinned || n == s.attempt {
		s.attempt, s.offset = n, at
	}
	return nil
}

// streamAttempt streams the current attempt to its end. It reports whether the stream should continue with the next
// attempt.
func (s *logStream) streamAttempt(ctx context.Context) (more bool) {
	j, ok := s.await(ctx, func(j *fsm.Job) bool {
		return j.Status.Terminal() || len(j.Attempts) >= s.attempt && s.current(j).Status != fsm.Assigned
	})
	if !ok {
		return false
	}
	if len(j.Attempts) < s.attempt {
		return s.end(j)
	}
	if s.follow(ctx) != nil || ctx.Err() != nil {
		return false
	}
	j, ok = s.await(ctx, func(j *fsm.Job) bool { return s.current(j).Status.Terminal() })
	if !ok {
		return false
	}
	if err := s.sendRemaining(ctx, s.current(j)); err != nil {
		return false
	}
	if s.pinned || j.Status.Terminal() && len(j.Attempts) == s.attempt {
		return s.end(j)
	}
	return true
}

// current returns the attempt of j that is being streamed, or the zero Attempt if it does not exist yet.
func (s *logStream) current(j *fsm.Job) fsm.Attempt {
	if len(j.Attempts) < s.attempt {
		return fsm.Attempt{}
	}
	return j.Attempts[s.attempt-1]
}

// follow sends new lines until the attempt ends.
func (s *logStream) follow(ctx context.Context) error {
	running, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	watch.Go(func() {
		defer cancel()
		s.handler.awaitJob(running, s.job, func(j *fsm.Job) bool { return s.current(j).Status.Terminal() })
	})
	j, ok := withArchived(ctx, s.handler.state.State(), s.job.Build).Job(s.job)
	if !ok {
		return nil
	}
	reported := false
	for running.Err() == nil {
		err := s.sendAndTail(running, s.current(j))
		var p *Problem
		switch {
		case err == nil || running.Err() != nil:
			return nil // the attempt ended on its node; the state will show that soon
		case errors.As(err, &p) && !reported:
			reported = true
			if err := s.out.event("problem", "", p); err != nil {
				return err
			}
		case errors.As(err, &p), errors.Is(err, errNoLog), errors.Is(err, errOnlyCopy):
		default:
			return err
		}
		backoff.Sleep(running, logRetryInterval)
	}
	return nil
}

// sendAndTail sends the existing lines, and then new lines from the tail that all local clients of the attempt
// share. It returns the error of the tail, or nil if the attempt has ended.
func (s *logStream) sendAndTail(ctx context.Context, a fsm.Attempt) error {
	for {
		if err := s.sendStored(ctx, a); err != nil {
			return err
		}
		t, leave := s.handler.tails.join(ctx, a, s.offset, tailKey{s.job, s.attempt, s.encoder.html}, s.encoder.colours)
		err := s.sendFromTail(ctx, t)
		leave()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case !errors.Is(err, errBehind):
			return err
		}
	}
}

// sendFromTail sends events from a tail until the tail ends or the stream falls behind it.
func (s *logStream) sendFromTail(ctx context.Context, t *tail) error {
	for {
		events, next, changed, err := t.after(s.offset)
		if err != nil {
			return err
		}
		if len(events) == 0 {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err := s.out.send(events); err != nil {
			return err
		}
		s.offset = next
		if !backoff.Sleep(ctx, batchDelay) {
			return ctx.Err()
		}
	}
}

// sendStored sends the existing lines after the stream's offset.
func (s *logStream) sendStored(ctx context.Context, a fsm.Attempt) error {
	for line, err := range s.handler.reader.lines(ctx, s.job, a, s.offset, false) {
		if err != nil {
			return err
		}
		event, err := s.encoder.event(s.attempt, line)
		if err != nil {
			return err
		}
		if err := s.out.send(event); err != nil {
			return err
		}
		s.offset = line.Offset
	}
	return nil
}

// position returns the position of the stream as an event ID.
func (s *logStream) position() string { return eventID(s.attempt, s.offset) }

// sendRemaining sends the unsent lines of a finished attempt. If only an incomplete replica is available, it waits
// up to logTimeout for the rest.
func (s *logStream) sendRemaining(ctx context.Context, a fsm.Attempt) error {
	waiting, cancel := context.WithTimeout(ctx, s.handler.logTimeout)
	defer cancel()
	err := s.sendStored(ctx, a)
	var incomplete *incompleteLog
	for errors.As(err, &incomplete) && incomplete.temporary && waiting.Err() == nil {
		backoff.Sleep(waiting, logRetryInterval)
		if j, ok := withArchived(ctx, s.handler.state.State(), s.job.Build).Job(s.job); ok {
			a = s.current(j) // the log may be sealed by now
		}
		err = s.sendStored(ctx, a)
	}
	var p *Problem
	switch {
	case errors.As(err, &incomplete):
		return s.out.event("problem", "", incomplete.problem)
	case errors.As(err, &p):
		return s.out.event("problem", "", p)
	case errors.Is(err, errNoLog):
		if logSize(a) == 0 {
			return nil
		}
		return s.out.event("problem", "", s.handler.reader.logNotFound(s.job, a))
	}
	return err
}

// await waits until ready returns true for the job, and sends each status change to the client. It returns false if
// the client has disconnected or the build was pruned.
func (s *logStream) await(ctx context.Context, ready func(*fsm.Job) bool) (*fsm.Job, bool) {
	return s.handler.awaitJob(ctx, s.job, func(j *fsm.Job) bool {
		if status := s.status(j); status != s.lastStatus {
			s.lastStatus = status
			if s.out.event("status", s.position(), status) != nil {
				return true // the next write also fails and ends the stream
			}
		}
		return ready(j)
	})
}

func (s *logStream) status(j *fsm.Job) LogStatus {
	if a := s.current(j); a.N > 0 {
		return LogStatus{Status: a.Status, Cause: a.Cause, Reason: a.Message, Attempt: a.N, Node: a.Node}
	}
	return LogStatus{Status: j.Status, Cause: j.Cause, Reason: j.Message}
}

func (s *logStream) end(j *fsm.Job) (more bool) {
	v := LogStatus{Status: j.Status, Cause: j.Cause, Reason: j.Message, Attempt: len(j.Attempts)}
	if s.pinned {
		v = s.status(j)
	}
	_ = s.out.event("end", s.position(), v) // the stream ends either way
	return false
}
