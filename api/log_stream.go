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
)

// logRetryInterval is the pause before a log that can't be had is asked for again. No event
// tells when another node's file comes about or the node comes back.
const logRetryInterval = 250 * time.Millisecond

// LogStatus is how a job or attempt stands, on a log's stream.
type LogStatus struct {
	Status  fsm.Status `json:"status"`
	Cause   fsm.Cause  `json:"cause,omitempty"`
	Reason  string     `json:"reason,omitempty"`
	Attempt int        `json:"attempt,omitempty"`
	Node    fsm.NodeID `json:"node,omitempty"`
}

// LogLine is a line on a log's stream.
type LogLine struct {
	Attempt int       `json:"attempt"`
	Time    time.Time `json:"time"`
	Step    int       `json:"step"`
	Text    string    `json:"text"`           // empty where HTML was asked for
	HTML    string    `json:"html,omitempty"` // text, and spans with the classes of terminal-to-html
	Offset  int64     `json:"offset"`
	// Partial is set if the step paused in the middle of the line. The step's next event continues the line.
	Partial bool `json:"partial,omitempty"`
	// Overwrite is set if HTML replaces the earlier parts of the line, because the text has a carriage return.
	Overwrite bool `json:"overwrite,omitempty"`
	// Command is set if the line is the echo of a command that step CommandStep is about to run.
	Command     bool `json:"command,omitempty"`
	CommandStep int  `json:"command_step,omitempty"`
}

// logStream is one client that follows a job.
type logStream struct {
	h          *streamHandler
	out        *streamWriter
	job        fsm.JobID
	pinned     bool // only this attempt
	n          int  // the attempt that is followed, or awaited
	offset     int64
	lastStatus LogStatus // the last one sent
	encoder    lineEncoder
}

// resume reads the ID of the last event that the client saw: ATTEMPT/OFFSET, or
// OFFSET alone.
func (f *logStream) resume(id string) error {
	if id == "" {
		return nil
	}
	n, offset := f.n, id
	if first, second, ok := strings.Cut(id, "/"); ok {
		var err error
		if n, err = strconv.Atoi(first); err != nil || n < 1 {
			return fmt.Errorf("%q: want ATTEMPT/OFFSET", id)
		}
		offset = second
	}
	at, err := strconv.ParseInt(offset, 10, 64)
	if err != nil || at < 0 {
		return fmt.Errorf("%q: want ATTEMPT/OFFSET", id)
	}
	if !f.pinned || n == f.n {
		f.n, f.offset = n, at
	}
	return nil
}

// streamAttempt follows one attempt to its end. It reports whether the next one is to be
// followed.
func (f *logStream) streamAttempt(ctx context.Context) (more bool) {
	j, ok := f.await(ctx, func(j *fsm.Job) bool {
		return j.Status.Terminal() || len(j.Attempts) >= f.n && f.current(j).Status != fsm.Assigned
	})
	if !ok {
		return false
	}
	if len(j.Attempts) < f.n {
		return f.end(j)
	}
	if f.follow(ctx) != nil || ctx.Err() != nil {
		return false
	}
	j, ok = f.await(ctx, func(j *fsm.Job) bool { return f.current(j).Status.Terminal() })
	if !ok {
		return false
	}
	if err := f.sendRemaining(ctx, f.current(j)); err != nil {
		return false
	}
	if f.pinned || j.Status.Terminal() && len(j.Attempts) == f.n {
		return f.end(j)
	}
	return true
}

// current is the attempt that is followed; the zero one while it is not there.
func (f *logStream) current(j *fsm.Job) fsm.Attempt {
	if len(j.Attempts) < f.n {
		return fsm.Attempt{}
	}
	return j.Attempts[f.n-1]
}

// follow sends lines as they come, until the attempt has ended.
func (f *logStream) follow(ctx context.Context) error {
	running, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	watch.Go(func() {
		defer cancel()
		f.h.awaitJob(running, f.job, func(j *fsm.Job) bool { return f.current(j).Status.Terminal() })
	})
	j, ok := f.h.state.State().Job(f.job)
	if !ok {
		return nil
	}
	reported := false
	for running.Err() == nil {
		err := f.sendAndTail(running, f.current(j))
		var p *Problem
		switch {
		case err == nil || running.Err() != nil:
			return nil // it has ended there; the state says so soon
		case errors.As(err, &p) && !reported:
			reported = true
			if err := f.out.event("problem", "", p); err != nil {
				return err
			}
		case errors.As(err, &p), errors.Is(err, errNoLog), errors.Is(err, errOnlyCopy):
		default:
			return err
		}
		select {
		case <-time.After(logRetryInterval):
		case <-running.Done():
		}
	}
	return nil
}

// sendAndTail sends what is there for this client alone, and what comes with all others that
// follow the attempt here. It ends as the tail does, with no error where the attempt has
// ended.
func (f *logStream) sendAndTail(ctx context.Context, a fsm.Attempt) error {
	for {
		if err := f.sendStored(ctx, a); err != nil {
			return err
		}
		from, leave := f.h.tails.join(ctx, a, f.offset, tailKey{f.job, f.n, f.encoder.html}, f.encoder.colours)
		err := f.sendFromTail(ctx, from)
		leave()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case !errors.Is(err, errBehind):
			return err
		}
	}
}

// sendFromTail sends what a tail has, and gets.
func (f *logStream) sendFromTail(ctx context.Context, from *tail) error {
	for {
		events, next, changed, err := from.after(f.offset)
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
		if err := f.out.send(events); err != nil {
			return err
		}
		f.offset = next
		select {
		case <-time.After(batchDelay):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sendStored writes the lines that are there, from where the stream stands.
func (f *logStream) sendStored(ctx context.Context, a fsm.Attempt) error {
	for line, err := range f.h.reader.lines(ctx, f.job, a, f.offset, false) {
		if err != nil {
			return err
		}
		event, err := f.encoder.event(f.n, line)
		if err != nil {
			return err
		}
		if err := f.out.send(event); err != nil {
			return err
		}
		f.offset = line.Offset
	}
	return nil
}

// position is where the stream stands, as an event's ID.
func (f *logStream) position() string { return eventID(f.n, f.offset) }

// sendRemaining sends what was written before the attempt ended and has not been sent. Where only a
// copy can be had, which lacks the end, it waits for the node for a while.
func (f *logStream) sendRemaining(ctx context.Context, a fsm.Attempt) error {
	waiting, cancel := context.WithTimeout(ctx, f.h.logTimeout)
	defer cancel()
	err := f.sendStored(ctx, a)
	for errors.Is(err, errOnlyCopy) && waiting.Err() == nil {
		select {
		case <-time.After(logRetryInterval):
		case <-waiting.Done():
		}
		if j, ok := f.h.state.State().Job(f.job); ok {
			a = f.current(j) // by now it may be sealed
		}
		err = f.sendStored(ctx, a)
	}
	var p *Problem
	switch {
	case errors.Is(err, errOnlyCopy):
		return f.out.event("problem", "", f.h.reader.logIncomplete(f.job, a, f.offset))
	case errors.As(err, &p):
		return f.out.event("problem", "", p)
	case errors.Is(err, errNoLog):
		if a.LogBytes == 0 {
			return nil
		}
		return f.out.event("problem", "", f.h.reader.logNotFound(f.job, a))
	}
	return err
}

// await waits for the job and tells the client of each status on the way. It is not
// ok when the client has gone or the build has been forgotten.
func (f *logStream) await(ctx context.Context, ready func(*fsm.Job) bool) (*fsm.Job, bool) {
	return f.h.awaitJob(ctx, f.job, func(j *fsm.Job) bool {
		if now := f.status(j); now != f.lastStatus {
			f.lastStatus = now
			if f.out.event("status", f.position(), now) != nil {
				return true // the next write fails too, and ends the stream
			}
		}
		return ready(j)
	})
}

func (f *logStream) status(j *fsm.Job) LogStatus {
	if a := f.current(j); a.N > 0 {
		return LogStatus{Status: a.Status, Cause: a.Cause, Reason: a.Message, Attempt: a.N, Node: a.Node}
	}
	return LogStatus{Status: j.Status, Cause: j.Cause, Reason: j.Message}
}

func (f *logStream) end(j *fsm.Job) (more bool) {
	v := LogStatus{Status: j.Status, Cause: j.Cause, Reason: j.Message, Attempt: len(j.Attempts)}
	if f.pinned {
		v = f.status(j)
	}
	_ = f.out.event("end", f.position(), v) // it is the last one in any case
	return false
}
